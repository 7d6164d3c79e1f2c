/**
 * `deno task bench start [EXECUTABLE...]` measures the processor time of `bascule version` with the
 * host's glibc, with the bundled one, and for other builds. The runs alternate, so that a change of
 * the machine's load affects all of them equally. With `--commands`, it measures the help and the
 * completion instead, and with `--agents` the start of a cluster.
 *
 * @module
 */
import { basename } from "node:path";
import { parseArgs } from "node:util";
import { printLine } from "../../src/cli/base/output.ts";
import { outputOf } from "../programs.ts";
import { ROOT } from "../source_tree.ts";
import { inNamespaces, runWith, wholeNumber } from "./run.ts";
import { measureStarts } from "./scale/agent_start.ts";

const USAGE = "deno task bench start [--agents|--commands] [--rounds N] [EXECUTABLE]...";
const OWN = `${ROOT}/dist/bascule`;
const TIMED = 'TIMEFORMAT="%3U %3S"; { time "$0" "$@" >/dev/null; } 2>&1';
/** The last word of a completion is the one that is being typed. */
const COMMANDS = [
  "version",
  "help",
  "help --all",
  "help status",
  "completions bash ",
  "completions bash st",
  "completions bash move w",
  "completions bash volume st",
  "completions bash apply --s",
];

interface Settings {
  readonly agents: boolean;
  readonly commands: boolean;
  readonly rounds: number;
  readonly others: readonly string[];
}

function settings(): Settings {
  const { values: { agents, commands, rounds }, positionals } = parseArgs({
    args: Deno.args,
    options: {
      agents: { type: "boolean", default: false },
      commands: { type: "boolean", default: false },
      rounds: { type: "string" },
    },
    allowPositionals: true,
  });
  return {
    agents,
    commands,
    rounds: wholeNumber("rounds", rounds ?? (agents || commands ? "11" : "400")),
    others: positionals.map((path) => Deno.realPathSync(path)),
  };
}

const sum = (values: readonly number[]) => values.reduce((total, value) => total + value, 0);

interface Subject {
  readonly name: string;
  readonly file: string;
  readonly words: string;
  readonly libc?: string;
}

function versionSubjects({ others }: Settings): Subject[] {
  return [
    { name: "the host's glibc", file: OWN, words: "version" },
    { name: "the bundled glibc", file: OWN, words: "version", libc: "bundled" },
    ...others.map((file) => ({ name: file, file, words: "version" })),
  ];
}

function commandSubjects({ others }: Settings): Subject[] {
  return COMMANDS.flatMap((words) =>
    [OWN, ...others].map((file) => ({ name: `${basename(file)} "${words}"`, file, words }))
  );
}

async function measure(all: readonly Subject[], rounds: number): Promise<number> {
  const subjects = all.map((subject) => ({ ...subject, times: [] as number[] }));
  for (let round = 0; round < rounds; round++) {
    for (const { file, words, libc = "", times } of subjects) {
      const env = { BASCULE_LIBC: libc, LC_ALL: "C" };
      const seconds = await outputOf(["bash", "-c", TIMED, file, ...words.split(" ")], "bash", {
        env,
      });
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
  if (how.commands) return measure(commandSubjects(how), how.rounds);
  if (!how.agents) return measure(versionSubjects(how), how.rounds);
  return inNamespaces(() => measureStarts([OWN, ...how.others], how.rounds));
}

Deno.exit(await runWith(settings, USAGE, main));
