/** Follows one procedure of the manual, with the commands and the hosts that its page names. */
import assert from "node:assert/strict";
import { allProcedures, exampleOf, type ProseStep } from "../../guides/procedures.ts";
import type { Change } from "../../guides/runner.ts";
import { GROUP, type Name } from "../machines.ts";
import { APPLY, type Cluster, type Condition, DATA_NODES, NODES } from "./cluster.ts";

/** What a test must know about a step besides its text. */
export interface Help {
  /** The hosts, in order, if the step does not name them in a usual way. */
  readonly on?: readonly Name[];
  /** The part of the step that has no command. It precedes the commands on each host. */
  readonly byHand?: string | ((cluster: Cluster, host: Name, blocks: string[]) => Promise<unknown>);
  /** The beginning of each piece of code that is not run, and the reason. */
  readonly omits?: Readonly<Record<string, string>>;
  /** The commands report a problem with their exit code and with this text. */
  readonly reports?: RegExp;
  /** What the step waits for after its commands. */
  readonly until?: Condition;
  /** Why the step requires nothing in this situation. */
  readonly needless?: string;
}

/** One situation, and the procedure for it. */
export interface Play {
  /** The name of a numbered procedure, or of a section with an example. */
  readonly procedure: string;
  /** The machines for which the text has other words, such as "the new machine". */
  readonly roles?: Readonly<Record<string, Name>>;
  /** The host of the steps before the first one that names its own. The default is node1. */
  readonly on?: Name;
  readonly changes?: readonly Change[];
  /** Each key is a phrase that occurs in exactly one step. */
  readonly steps?: Readonly<Record<string, Help>>;
  /** The service must be neither restarted nor moved. */
  readonly keepsRunning?: true;
  /** A disk was changed without its snapshot store, so the status asks for a new snapshot. */
  readonly losesSnapshots?: true;
  /** The procedure leaves no healthy cluster with node1. */
  readonly endsCluster?: true;
  /** Creates the situation, calls `follow`, and checks the particular results. */
  readonly around?: (cluster: Cluster, follow: () => Promise<void>) => Promise<unknown>;
}

/** A step with everything that is needed to carry it out. */
type Instruction = ProseStep & Help & { readonly on: readonly Name[] };

/** An empty list stands for the hosts of the previous step. */
const HOSTS: Readonly<Record<string, readonly Name[]>> = {
  ...Object.fromEntries([...DATA_NODES, "vault" as const].map((name) => [name, [name]])),
  "the witness": ["witness"],
  "any node": ["node1"],
  "one node": ["node1"],
  "both data nodes": DATA_NODES,
  "each data node": DATA_NODES,
  "every node": NODES,
  "all three machines": NODES,
  "that node": [],
  "the same node": [],
};

/** Joins the steps of the page with their help. Throws if the two no longer fit together. */
export function instructionsOf(
  play: Play,
  steps = allProcedures().get(play.procedure) ?? exampleOf(play.procedure),
): Instruction[] {
  assert.ok(steps, `the manual has no procedure "${play.procedure}"`);
  const helps = new Map<ProseStep, Help>();
  for (const [phrase, help] of Object.entries(play.steps ?? {})) {
    const [step, ...more] = steps.filter(({ text }) => text.includes(phrase));
    const isUnique = step !== undefined && more.length === 0 && !helps.has(step);
    assert.ok(isUnique, `${play.procedure}: "${phrase}" does not identify a step`);
    helps.set(step, help);
  }
  let on: readonly Name[] = [play.on ?? "node1"];
  return steps.map((step) => {
    const help = helps.get(step) ?? {};
    const named = help.on ?? hostsOf(step.text, play);
    if (named.length > 0) on = named;
    const commands = commandsOf(step, help);
    const isManual = commands.length === 0 || step.blocks.length > 0;
    const isExplained = (help.byHand ?? help.until ?? help.needless) !== undefined;
    assert.ok(!isManual || isExplained, `the test cannot perform this step: ${step.text}`);
    return { ...step, ...help, commands, on };
  });
}

function hostsOf(text: string, { roles = {} }: Play): readonly Name[] {
  const words = Object.keys({ ...HOSTS, ...roles }).join("|");
  const [, where] = new RegExp(`(?:^On|\` on|, on) (${words})\\b`).exec(text) ?? [];
  const isKnown = !text.startsWith("On ") || text.startsWith(`On ${where}`);
  assert.ok(isKnown, `the test does not know the host of this step: ${text}`);
  return where === undefined ? [] : roles[where] ? [roles[where]] : HOSTS[where]!;
}

function commandsOf({ text, commands }: ProseStep, { omits = {}, needless }: Help): string[] {
  const omitted = Object.keys(omits).map((start) => {
    const command = commands.find((each) => each.startsWith(start));
    assert.ok(command, `this step has no command "${start}": ${text}`);
    return command;
  });
  return needless === undefined ? commands.filter((each) => !omitted.includes(each)) : [];
}

/** The manual has the names of the quick start, and `add` gives a group and its volume one name. */
function adapted(text: string, { changes = [] }: Play, cluster: Cluster, host: Name): string {
  const common: Change[] = [
    [/\/dev\/(vg0\/data|sdb)/g, cluster.machines.disk(host)],
    [/(?<=[ ./])(web|data)\b/g, GROUP],
    [/(?<=bascule backup \w+ \w+ )17\b/g, "latest"],
    ["bascule apply", APPLY],
  ];
  return [...changes, ...common].reduce((all, [from, to]) => all.replaceAll(from, to), text);
}

async function follow(cluster: Cluster, play: Play): Promise<void> {
  for (const step of instructionsOf(play)) {
    for (const host of step.on) {
      const adapt = (text: string) => adapted(text, play, cluster, host);
      if (typeof step.byHand === "string") await cluster.on(host, step.byHand);
      else await step.byHand?.(cluster, host, step.blocks.map(adapt));
      for (const command of step.commands) {
        await enter(cluster, host, `cd; ${adapt(command)}`, step);
      }
      if (step.until) await cluster.until(host, step.until);
    }
  }
}

/** Runs a command, and gives the confirmation for which it would ask on a terminal. */
async function enter(
  { machines }: Cluster,
  host: Name,
  script: string,
  { text, reports }: Instruction,
): Promise<void> {
  let outcome = await machines.run(host, script);
  if (outcome.stderr.includes("no terminal to ask for confirmation")) {
    outcome = await machines.run(host, `${script} --yes`);
  }
  const { code, stdout, stderr } = outcome;
  const isRight = reports ? reports.test(stdout + stderr) : code === 0;
  assert.ok(isRight, `${text}\n${host}$ ${script}: exit code ${code}\n${stdout}${stderr}`);
}

/** Afterwards, the cluster is healthy, and the client has lost only what the play has announced. */
export async function perform(cluster: Cluster, play: Play): Promise<void> {
  const { client } = cluster;
  const { around = (_, steps) => steps(), keepsRunning, endsCluster } = play;
  const server = keepsRunning && await client.serverIdentity();
  let isFollowed = false;
  await around(cluster, async () => {
    await follow(cluster, play);
    if (play.losesSnapshots) await cluster.clearLostSnapshots();
    isFollowed = true;
  });
  assert.ok(isFollowed, "the play has not followed its procedure");
  await client.verify();
  if (!endsCluster) await cluster.settle();
  if (server) assert.equal(await client.serverIdentity(), server, "the service was interrupted");
}
