/**
 * `deno task bench start [EXECUTABLE...]` measures the processor time of `bascule version` with the
 * host's glibc, with the bundled one, and for other builds. The runs alternate, so that a change of
 * the machine's load affects all of them equally. With `--agents`, it measures the start of a cluster
 * instead.
 *
 * @module
 */
import { parseArgs } from "node:util";
import { printLine } from "../../src/cli/base/output.ts";
import { outputOf } from "../programs.ts";
import { ROOT } from "../source_tree.ts";
import { inNamespaces, runWith, wholeNumber } from "./run.ts";
import { measureStarts } from "./scale/agent_start.ts";

const USAGE = "deno task bench start [--agents] [--rounds N] [EXECUTABLE]...";
const OWN = `${ROOT}/dist/bascule`;
const TIMED = 'TIMEFORMAT="%3U %3S"; { time "$0" version >/dev/null; } 2>&1';

interface Settings {
  readonly agents: boolean;
  readonly rounds: number;
  readonly others: readonly string[];
}

function settings(): Settings {
  const { values: { agents, rounds }, positionals } = parseArgs({
    args: Deno.args,
    options: { agents: { type: "boolean", default: false }, rounds: { type: "string" } },
    allowPositionals: true,
  });
  return {
    agents,
    rounds: wholeNumber("rounds", rounds ?? (agents ? "11" : "400")),
    others: positionals.map((path) => Deno.realPathSync(path)),
  };
}

const sum = (values: readonly number[]) => values.reduce((total, value) => total + value, 0);

async function measureVersion({ rounds, others }: Settings): Promise<number> {
  const subjects = [
    { name: "the host's glibc", file: OWN, libc: "" },
    { name: "the bundled glibc", file: OWN, libc: "bundled" },
    ...others.map((file) => ({ name: file, file, libc: "" })),
  ].map((subject) => ({ ...subject, times: [] as number[] }));
  for (let round = 0; round < rounds; round++) {
    for (const { file, libc, times } of subjects) {
      const env = { BASCULE_LIBC: libc, LC_ALL: "C" };
      const seconds = await outputOf(["bash", "-c", TIMED, file], "bash", { env });
      times.push(1000 * sum(seconds.split(" ").map(Number)));
    }
  }
  for (const { name, times } of subjects) {
    const mean = sum(times) / rounds;
    const error = Math.sqrt(sum(times.map((time) => (time - mean) ** 2)) / (rounds - 1) / rounds);
    printLine(`${name}: mean ${mean.toFixed(1)} ms, standard error ${error.toFixed(1)} ms`);
  }
  return 0;
}

function main(how: Settings): Promise<number> {
  if (!how.agents) return measureVersion(how);
  return inNamespaces(() => measureStarts([OWN, ...how.others], how.rounds));
}

Deno.exit(await runWith(settings, USAGE, main));
