/**
 * `deno task bench recovery` measures what a committing NBD client notices of the loss of the passive
 * node, and of the resync after a crash. It runs real agents with the times that `bascule init` writes,
 * and needs root and fio.
 *
 * @module
 */
import { basename } from "node:path";
import { parseArgs } from "node:util";
import { printLine } from "../../../src/cli/base/output.ts";
import { withCluster } from "../../../tests/e2e/cluster.ts";
import { runWith, wholeNumber } from "../run.ts";
import { measureCrashes } from "./crash.ts";
import { measurePassiveFaults } from "./passive.ts";

const USAGE = `deno task bench recovery [passive|crash]... [--rounds N] [--size MIB]
  [--against EXECUTABLE]…`;

const PARTS = new Map([["passive", measurePassiveFaults], ["crash", measureCrashes]]);

function settings() {
  const { values, positionals } = parseArgs({
    args: Deno.args,
    allowPositionals: true,
    options: {
      rounds: { type: "string", default: "5" },
      size: { type: "string", default: "1024" },
      against: { type: "string", multiple: true, default: [] },
    },
  });
  const unknown = positionals.find((name) => !PARTS.has(name));
  if (unknown !== undefined) throw new TypeError(`the benchmark has no part ${unknown}`);
  return {
    parts: positionals.length > 0 ? positionals : [...PARTS.keys()],
    rounds: wholeNumber("rounds", values.rounds),
    sizeMiB: wholeNumber("size", values.size),
    against: values.against.map((path) => Deno.realPathSync(path)),
  };
}

async function main({ parts, rounds, sizeMiB, against }: ReturnType<typeof settings>) {
  const times = { keepalive: 200, deadtime: 3000 };
  const options = { ...times, sizeMiB, group: ['failback = "never"'], stateOnDisk: true };
  for (const part of parts) {
    for (const executable of [undefined, ...against]) {
      await withCluster(options, async (cluster) => {
        for (const node of cluster.nodes) node.executable = executable ?? node.executable;
        await cluster.start();
        for await (const line of PARTS.get(part)!(cluster, rounds)) {
          printLine(`${basename(executable ?? "bascule")}, ${line}`);
        }
      });
    }
  }
  return 0;
}

Deno.exit(await runWith(settings, USAGE, main));
