/** The ways in which an administrator makes a configuration take effect. */
import assert from "node:assert/strict";
import { shellLine } from "../../../src/base/quote.ts";
import type { SeededRandom } from "../../../src/sim/ground/seeded_random.ts";
import type { Machine } from "../machine.ts";
import type { Site } from "../site.ts";
import { becomes } from "../waiting.ts";
import * as toml from "./toml.ts";

/** The circumstances of one change. */
export interface Job {
  readonly site: Site;
  readonly random: SeededRandom;
  /** The machine on which the administrator works. */
  readonly machine: Machine;
  /** Returns an edited configuration. */
  readonly edit: (text: string) => string;
  /** The number of a revision to which the cluster can return. */
  readonly earlier: number;
  /** Whether the terminal of `bascule apply` is closed at a random step. */
  readonly hangsUp: boolean;
}

/** Makes a change, and returns whether all commands have reported success. */
type Way = (job: Job) => Promise<boolean>;

async function succeeds({ site, machine }: Job, line: string): Promise<boolean> {
  return (await site.run(machine, line, site.limits.repair)).code === 0;
}

function without({ machines }: Site): string[] {
  return machines.flatMap(({ isOn, name }) => isOn ? [] : ["--without", name]);
}

async function apply(job: Job, ...words: string[]): Promise<boolean> {
  const { site, random } = job;
  const timeout = ["--timeout", `${site.limits.failover}ms`];
  const line = shellLine(
    "bascule",
    "apply",
    "--yes",
    "--no-drill",
    ...timeout,
    ...without(site),
    ...words,
  );
  if (!job.hangsUp) return await succeeds(job, line);
  // The pattern matches a random one of the first steps, or the last step of a shorter plan.
  const step = shellLine(`\\[${1 + random.below(6)}/\\d+]|\\[(\\d+)/\\1]`);
  const script = `/usr/bin/python3 -SE ${import.meta.dirname}/../hangup.py`;
  if (await succeeds(job, `${script} ${step} ${line}`)) site.report.count("hangups");
  // The run holds these locks until it has finished or undone itself.
  for (const each of site.machines) {
    await site.run(each, `flock ${site.directory}/etc true`, site.limits.repair);
  }
  return false;
}

function editLocally({ site, machine, edit }: Job): void {
  toml.write(machine, edit(toml.configuration(site)));
}

/** Stands for scp, which cannot reach a machine that is off. */
function copyByHand({ site, edit }: Job): Machine[] {
  const [text, reached] = [edit(toml.configuration(site)), site.machines.filter((it) => it.isOn)];
  for (const machine of reached) toml.write(machine, text);
  return reached;
}

/** Restarts agents at the same time, and returns whether the volumes and the clients have recovered. */
export async function restart(site: Site, machines: readonly Machine[]): Promise<boolean> {
  const { clients, limits, servers } = site;
  await Promise.all(machines.map(async (machine) => {
    await machine.end("stop");
    await machine.start();
  }));
  const since = Date.now();
  const isBack = async (machine: Machine) => {
    const [volumes, isWitness] = [(await machine.ask())?.volumes, !servers.includes(machine)];
    return volumes?.every(({ disk }) => isWitness || disk === "UpToDate");
  };
  return await becomes(
    limits.delay,
    async () =>
      (await Promise.all(machines.map(isBack))).every(Boolean) &&
      clients.every(({ servedAt }) => servedAt > since),
  );
}

/** The ways by name. */
export const WAYS = {
  "apply-file"(job) {
    editLocally(job);
    return apply(job);
  },
  async "apply-draft"(job) {
    const { code, stdout, stderr } = await job.site.run(job.machine, "bascule config show");
    assert.equal(code, 0, stderr);
    const draft = `${job.site.directory}/draft-${job.random.below(1000)}.toml`;
    Deno.writeTextFileSync(draft, job.edit(stdout));
    return await apply(job, draft);
  },
  "apply-revision": (job) => apply(job, "--revision", `${job.earlier}`),
  "push"(job) {
    copyByHand(job);
    return succeeds(job, "bascule config push");
  },
  "push-copy"(job) {
    editLocally(job);
    return succeeds(job, shellLine("bascule", "config", "push", "--copy", ...without(job.site)));
  },
  async "restart"(job) {
    for (const machine of shuffled(copyByHand(job), job.random)) await restart(job.site, [machine]);
    return true;
  },
  async "restart-together"(job) {
    await restart(job.site, copyByHand(job));
    return true;
  },
} satisfies Record<string, Way>;

/** The name of a way. */
export type WayName = keyof typeof WAYS;

/** Returns the items in a random order. */
export function shuffled<T>(items: readonly T[], random: SeededRandom): T[] {
  const rest = [...items];
  return items.map(() => rest.splice(random.below(rest.length), 1)[0]!);
}
