/**
 * `deno task bench switchover` measures the longest pause that a writing NBD client sees while its
 * volume and the virtual IP address move to the other node. It needs root.
 *
 * The client either makes each write durable, or never flushes. keepalived, which moves only an
 * address, is measured afterwards by `bench failover`.
 *
 * @module
 */
import { basename } from "node:path";
import { parseArgs } from "node:util";
import { request } from "../../../src/api/client.ts";
import { printLine } from "../../../src/cli/base/output.ts";
import { sleep } from "../../../src/os/process/timers.ts";
import {
  CLIENT_ADDRESS,
  type Cluster,
  VIRTUAL_ADDRESS,
  withCluster,
} from "../../../tests/e2e/cluster.ts";
import { must } from "../../../tests/e2e/network.ts";
import type { Node } from "../../../tests/e2e/node.ts";
import { delayReplication } from "../distance.ts";
import { runWith } from "../run.ts";
import { median } from "../table.ts";

const USAGE = `deno task bench switchover [--rounds N] [--against EXECUTABLE]… [--events]
  [--delay MS]
--against: also measure this executable of bascule
--delay: delay the replication link by this time in each direction
--events: print the events of each switchover, and leave keepalived out`;

const PORT = 10809;
const EXPORT = `{ address = "tcp://${VIRTUAL_ADDRESS}:${PORT}", tls = "none", ` +
  `allow = ["${CLIENT_ADDRESS}"] }`;
const DENO_RUN = [Deno.execPath(), "run", "-A", "--quiet"];
/** How long each kind of client writes before a switchover, in milliseconds. */
const WORKLOADS = { durable: 500, cached: 2000 } as const;
/** How long the client is still watched after a switchover, in milliseconds. */
const AFTERMATH = 300;

interface Settings {
  readonly rounds: number;
  readonly against: readonly string[];
  readonly delay: number;
  readonly events: boolean;
}

function settings(): Settings {
  const { values } = parseArgs({
    args: Deno.args,
    options: {
      rounds: { type: "string", default: "7" },
      against: { type: "string", multiple: true, default: [] },
      delay: { type: "string", default: "0" },
      events: { type: "boolean", default: false },
    },
  });
  const rounds = Number(values.rounds);
  if (!Number.isInteger(rounds) || rounds < 1) throw new TypeError(`--rounds ${values.rounds}`);
  if (!/^\d+$/.test(values.delay)) throw new TypeError(`--delay ${values.delay}`);
  const against = values.against.map((path) => Deno.realPathSync(path));
  return { ...values, rounds, against, delay: Number(values.delay) };
}

async function move(cluster: Cluster, from: Node): Promise<void> {
  const to = cluster.other(from);
  const command = { type: "move", group: "web", to: to.name };
  await request(`${from.directory}/run`, "POST", "/v1/command", command);
  // Requests for the status would delay the agents during the outage.
  await cluster.until(`${to.name} is Primary`, () => lastRole(to) === "promoted");
  await sleep(AFTERMATH);
  await cluster.waitInSync(to);
}

function lastRole(node: Node): string | undefined {
  return node.journal().findLast(({ rule }) => rule === "promoted" || rule === "demoted")?.rule;
}

function printEvents({ alpha, beta }: Cluster, since: number): void {
  const events = [alpha, beta].flatMap((node) =>
    node.journal().map(({ time, text }) => ({ at: Date.parse(time) - since, node, text }))
  );
  for (const { at, node, text } of events.sort((one, other) => one.at - other.at)) {
    if (at >= 0) printLine(`${String(at).padStart(6)} ms  ${node.name}: ${text}`);
  }
}

/** Returns the client's longest pause in each round, in milliseconds. */
async function measure(
  cluster: Cluster,
  workload: keyof typeof WORKLOADS,
  how: Settings,
): Promise<number[]> {
  const script = [`${import.meta.dirname}/writer.ts`, VIRTUAL_ADDRESS, `${PORT}`, workload];
  const [program = "", ...args] = cluster.network.on("client", [...DENO_RUN, ...script]);
  await using writer = new Deno.Command(program, { args, stdin: "piped", stdout: "piped" }).spawn();
  const input = writer.stdin.getWriter();
  const output = writer.stdout.pipeThrough(new TextDecoderStream()).getReader();
  const longestPause = async () => {
    await input.write(new Uint8Array(1));
    const { done, value } = await output.read();
    if (done) throw new Error("the client exited unexpectedly");
    return JSON.parse(value) as { ms: number; endedAt: number };
  };
  await longestPause();
  const pauses: number[] = [];
  while (pauses.length < how.rounds) {
    const owner = await cluster.waitForAnyOwner();
    await sleep(WORKLOADS[workload]);
    await longestPause();
    const began = Date.now();
    await move(cluster, owner);
    const { ms, endedAt } = await longestPause();
    pauses.push(ms);
    if (!how.events) continue;
    printEvents(cluster, began);
    printLine(
      `The client's longest pause was from ${endedAt - began - ms} to ${endedAt - began} ms`,
    );
  }
  return pauses;
}

async function main(how: Settings): Promise<number> {
  for (const executable of [undefined, ...how.against]) {
    const options = {
      sizeMiB: 256,
      keepalive: 200,
      export: () => EXPORT,
      group: ['failback = "never"'],
      stateOnDisk: true,
    };
    await withCluster(options, async (cluster) => {
      for (const node of cluster.nodes) node.executable = executable ?? node.executable;
      if (how.delay > 0) await delayReplication(cluster.network, 2000 * how.delay);
      await cluster.start();
      for (const workload of ["durable", "cached"] as const) {
        const pauses = await measure(cluster, workload, how);
        const name = `${basename(executable ?? "bascule")}, ${workload} writes`;
        printLine(`${name}: median ${median(pauses)} ms (${pauses.join(", ")})`);
      }
    });
  }
  if (how.events) return 0;
  const rival = `--scenario graceful --contender keepalived --rounds ${how.rounds}`.split(" ");
  const failover = `${import.meta.dirname}/../failover/main.ts`;
  printLine(await must([...DENO_RUN, failover, ...rival], how.rounds * 60_000));
  return 0;
}

Deno.exit(await runWith(settings, USAGE, main));
