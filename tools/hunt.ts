/**
 * `deno task hunt [MINUTES [THEME…]]` simulates new worlds on all cores. By default it runs for ten
 * minutes, with every theme and also without a theme. Each world that violates a guarantee or throws an
 * exception is saved with its faults in `tests/sim/worlds`, from where the tests replay it. The
 * report lists the event rules that no world reached, because no checker has exercised the code that
 * logs them.
 *
 * @module
 */

import { runBatch } from "../src/cli/simulate/simulate_batch.ts";
import { printError, printLine } from "../src/cli/base/output.ts";
import { CHAPTERS } from "../src/explanations/rules.ts";
import { type Theme, THEMES } from "../src/sim/ground/themes.ts";
import { filesUnder, textOf } from "./source_tree.ts";

const MINUTE = 60_000;
/** The length of the fault phase in simulated milliseconds, which is the same as in the tests. */
const FAULT_PHASE_MS = 10 * MINUTE;
/** The number of worlds of one kind that run between two checks of the time limit. */
const BATCH = 50;
/** The production code that runs in the simulator. Other rules are written only by the daemon. */
const SIMULATED =
  /^src\/(cluster|volume|snapshot|attachment|resource\/runner)\/(?!group_(runner|ports)\.ts)/;
const ROOT = new URL("..", import.meta.url).pathname;
const PROGRAM = [Deno.execPath(), "run", "-A", "--quiet", `${ROOT}main.ts`];

/** The results of a search for simulated worlds that violate a guarantee. */
export interface Hunt {
  readonly worlds: number;
  /** The names of the saved worlds that violated a guarantee, each `SEED` or `THEME-SEED`. */
  readonly broken: readonly string[];
  /** The event rules that some world reached. */
  readonly rules: ReadonlySet<string>;
}

export interface HuntOptions {
  /** Milliseconds; at least one batch of each kind is simulated. */
  readonly time: number;
  /** The first seed. */
  readonly from: number;
  /** Where worlds are saved. */
  readonly folder: string;
  readonly batch?: number;
  /** The kinds of worlds, which take turns; undefined stands for those without a theme. */
  readonly themes?: readonly (Theme | undefined)[];
  /** The command line that runs bascule. */
  readonly program?: readonly string[];
}

/** Simulates one batch of worlds after the other. */
export async function hunt(options: HuntOptions): Promise<Hunt> {
  const { time, from, folder, batch = BATCH, program = PROGRAM } = options;
  const { themes = [...THEMES, undefined] } = options;
  const end = performance.now() + time;
  const broken: string[] = [];
  const rules = new Set<string>();
  let turn = 0;
  for (; turn < themes.length || performance.now() < end; turn++) {
    const theme = themes[turn % themes.length];
    const jobs = navigator.hardwareConcurrency;
    const these = {
      seeds: batch,
      from: from + turn * batch,
      jobs,
      duration: FAULT_PHASE_MS,
      theme,
      program,
    };
    const nameOf = (seed: number) => theme === undefined ? `${seed}` : `${theme}-${seed}`;
    const seeds: number[] = [];
    await runBatch(these, (outcome) => {
      for (const rule of outcome.rules) rules.add(rule);
      if (outcome.violation === null) return;
      printLine(`world ${nameOf(outcome.seed)}: ${outcome.violation}`);
      seeds.push(outcome.seed);
    });
    for (const seed of seeds) {
      const world = ["--seed", `${seed}`, ...(theme === undefined ? [] : ["--theme", theme])];
      await save(program, world, `${folder}/${nameOf(seed)}.jsonl`);
      broken.push(nameOf(seed));
    }
  }
  return { worlds: turn * batch, broken, rules };
}

async function save(program: readonly string[], world: string[], file: string): Promise<void> {
  const [command = "", ...args] = program;
  await new Deno.Command(command, {
    args: [...args, "simulate", ...world, "--save", file],
    stdin: "null",
    stdout: "null",
    signal: AbortSignal.timeout(3 * MINUTE),
  }).output();
  const isSaved = await Deno.stat(file).then(() => true, () => false);
  printLine(
    isSaved
      ? `  saved; leave out what it does not need: deno task simulate --faults ${file} --shrink --save ${file}`
      : `  not saved, because it hangs or crashes its process: deno task simulate ${
        world.join(" ")
      } --trace`,
  );
}

/** The report on the event rules that the simulated code can write and that are not among `reached`. */
export function unreachedRules(reached: ReadonlySet<string>): string[] {
  const code = filesUnder().filter((path) => SIMULATED.test(path)).map(textOf).join("\n");
  const isSimulated = (rule: string) =>
    reached.has(rule) || new RegExp(`(?<!(?:type:|case|===|!==|\\|) )"${rule}"`).test(code);
  const chapters = Object.entries(CHAPTERS).map(([title, rules]) => {
    const all = Object.keys(rules).filter(isSimulated);
    return { title, all, missed: all.filter((rule) => !reached.has(rule)) };
  });
  const [all, missed] = [chapters.flatMap((it) => it.all), chapters.flatMap((it) => it.missed)];
  return [
    `No world reached ${missed.length} of the ${all.length} journal rules of the simulated code.`,
    ...chapters.filter((it) => it.missed.length > 0)
      .map(({ title, missed }) => `  ${title}: ${missed.join(", ")}`),
  ];
}

if (import.meta.main) {
  const [text = "10", ...named] = Deno.args;
  const minutes = Number(text);
  const themes = THEMES.filter((theme) => named.includes(theme));
  if (!(minutes > 0) || themes.length < new Set(named).size) {
    printError(
      `usage: deno task hunt [MINUTES [THEME…]]; the default is 10 minutes, and the themes are ` +
        THEMES.join(", "),
    );
    Deno.exit(2);
  }
  const from = crypto.getRandomValues(new Uint32Array(1))[0]!;
  const folder = `${ROOT}tests/sim/worlds`;
  const options = { time: minutes * MINUTE, from, folder, ...(themes.length > 0 && { themes }) };
  printLine(`Simulating worlds from seed ${from} for ${minutes} min`);
  const { worlds, broken, rules } = await hunt(options);
  for (const line of unreachedRules(rules)) printLine(line);
  printLine(`${worlds} worlds from seed ${from} on, ${broken.length} violated a guarantee`);
  Deno.exit(broken.length === 0 ? 0 : 1);
}
