/** Plays the situations of `table.ts`, each in a cluster of its own. */
import assert from "node:assert/strict";
import type { ClusterHealth } from "../../../src/status/health_types.ts";
import { shellLine } from "../../../src/base/quote.ts";
import { sh } from "../../shell.ts";
import { longIf } from "../../long.ts";
import { type Cluster, withCluster } from "../cluster.ts";
import { Inbox } from "../inbox.ts";
import { e2eTest, type Outcome, run } from "../network.ts";
import type { Node } from "../node.ts";
import { withOwnFiles } from "../own_files.ts";
import { repair } from "./repair.ts";
import { type Report, type Situation, SITUATIONS } from "./table.ts";

/** The situations are divided among this many test files, which run in parallel. */
const FILES = 3;
/** How long a problem must last before it is notified, in milliseconds. This is the default. */
const DELAY = 5000;
const EXIT_CODES = { OK: 0, DEGRADED: 3, DOWN: 4 } as const;

/** Registers the tests of one file. */
export function testSituations(file: number): void {
  for (const situation of SITUATIONS.filter((_, index) => index % FILES === file)) {
    longIf(situation.long ?? false, e2eTest)(
      `${situation.name}: it is reported, and its remedies repair it`,
      ["ssh", "/usr/sbin/sshd", ...situation.needs ?? []],
      () => withCluster({ sizeMiB: 16, ...situation.cluster }, (each) => play(each, situation)),
    );
  }
}

async function play(cluster: Cluster, situation: Situation): Promise<void> {
  const inbox = new Inbox(cluster, `${DELAY}ms`);
  await install(cluster, situation);
  if (situation.start) await situation.start(cluster);
  else {
    await cluster.start();
    await untilReported(cluster, cluster.nodes, ["OK"]);
  }
  await cluster.until("no agent has only just started", async () => {
    const documents = await Promise.all(cluster.nodes.map((node) => node.status()));
    return documents.every((document) => document !== null && !document.starting);
  });

  await situation.cause(cluster, inbox);
  const reports = Object.entries(situation.reports);
  for (const [names, report] of reports) {
    await untilReported(cluster, names.split(" ").map((name) => named(cluster, name)), report);
  }
  const observer = named(cluster, reports[0]![0].split(" ")[0]!);
  await checkCommands(cluster, observer, situation, reports[0]![1]);
  if (situation.notifies.length === 0) {
    const since = Date.parse((await observer.status())!.health!.problems[0]!.since!);
    await cluster.until("an alarm would have been sent", () => Date.now() > since + 1.5 * DELAY);
  }
  await inbox.holds(situation.notifies);

  const commands = await repair({
    run: (node, command) => runOn(cluster, named(cluster, node), command),
    work: async (step) => await situation.work?.(cluster, step) ?? false,
    mayLose: situation.mayLose,
    // The directories of these agents are only on their command lines.
    cannotApply: true,
    until: (what, probe) => cluster.until(what, probe),
  }, observer.name).catch(async (error) => {
    throw new Error(`${error.message}\n${(await observer.bascule("status")).stdout}`);
  });
  await untilReported(cluster, cluster.nodes, ["OK"]);
  for (const expected of situation.runs ?? []) {
    assert.ok(commands.includes(expected), `${expected} is not among:\n${commands.join("\n")}`);
  }
  await situation.check?.(cluster);
  await inbox.holds((arrived) => allNotifications(situation, arrived));
}

/** Returns the notifications that must have arrived after the repair. */
function allNotifications({ notifies, reveals = [] }: Situation, arrived: readonly string[]) {
  const revealed = reveals.map((id) => `problem ${id}`).filter((what) => arrived.includes(what));
  const alarms = [...notifies, ...revealed].filter((what) => !what.startsWith("resolved"));
  const problems = new Set(alarms.filter((what) => what.startsWith("problem")));
  return [...alarms, ...[...problems].map((what) => what.replace("problem", "resolved"))];
}

/** Gives each node its own configuration file and key, and the commands `bascule` and `scp`. */
async function install(cluster: Cluster, situation: Situation): Promise<void> {
  const { directory } = cluster.network;
  await situation.configure?.(cluster);
  await withOwnFiles(cluster);
  for (const node of cluster.nodes) {
    node.file = `${directory}/etc/bascule.toml`;
    await sh(node.directory, "mkdir bin; cp ../bascule.toml etc");
    const [program, ...options] = node.command().slice(node.enter.length);
    const scripts = {
      bascule: `${shellLine(program!)} "$@" ${shellLine(...options)}`,
      scp: `/usr/bin/scp -O -F ${directory}/ssh_config "$@"`,
    };
    for (const [name, line] of Object.entries(scripts)) {
      const text = `#!/bin/sh\nexec ${line}\n`;
      await Deno.writeTextFile(`${node.directory}/bin/${name}`, text, { mode: 0o755 });
    }
  }
}

function named({ nodes }: Cluster, name: string): Node {
  return nodes.find((node) => node.name === name) ?? assert.fail(`there is no node ${name}`);
}

/** The agents are children of the test, which therefore takes the place of systemd. */
async function runOn(cluster: Cluster, node: Node, command: string): Promise<Outcome> {
  const [, verb] = /^systemctl (start|stop|restart) bascule$/.exec(command) ?? [];
  if (verb === undefined) {
    return await run([...node.enter, "sh", "-c", `PATH=${node.directory}/bin:$PATH; ${command}`]);
  }
  if (verb !== "start" && await node.alive()) await node.stop();
  if (verb !== "stop" && !await node.alive()) {
    node.start();
    await cluster.until(`${node.name} answers`, async () => await node.status() !== null);
  }
  return { code: 0, stdout: "", stderr: "" };
}

/** Waits until each of the nodes reports exactly this verdict and these problems. */
async function untilReported(cluster: Cluster, nodes: readonly Node[], report: Report) {
  for (const node of nodes) {
    let seen: string[] = [];
    await cluster.until("the report", async () => {
      const { verdict = "no answer", problems = [] } = (await node.status())?.health ?? {};
      // Ignore slow-votes, which a busy test machine can cause at any time.
      seen = [verdict, ...problems.flatMap(({ id, code }) => code === "slow-votes" ? [] : id)];
      return seen.join() === report.join();
    }).catch(() => assert.deepEqual(seen, report, `${node.name} reports ${seen.join(" ")}`));
  }
}

async function checkCommands(cluster: Cluster, node: Node, situation: Situation, report: Report) {
  const [verdict, id] = report;
  let health: ClusterHealth;
  // On a busy machine, a late heartbeat can change the report for a moment.
  await cluster.until(`health and status report ${verdict}`, async () => {
    const [status, json] = await Promise.all([
      node.bascule("status"),
      node.bascule("health", "--json"),
    ]);
    health = JSON.parse(json.stdout);
    assert.deepEqual([status.code, json.code], [0, EXIT_CODES[health.verdict]]);
    assert.deepEqual(status.stdout.split("\n").filter((line) => line.length > 100), []);
    const { id: first, remedies = [] } = health.problems[0] ?? {};
    // A last resort appears only when the problem has lasted.
    const isAdvised = !situation.destroys?.length || remedies.some(({ destroys }) => destroys);
    return status.stdout.startsWith(`${verdict}: `) && first === id && isAdvised;
  });
  const { since, planned = false, remedies } = health!.problems[0]!;
  assert.ok(Date.parse(since!) > 0);
  assert.equal(planned, situation.planned ?? false);
  const destroyed = remedies.flatMap(({ destroys }) => destroys ?? []);
  assert.deepEqual(destroyed.sort(), situation.destroys ?? []);
}
