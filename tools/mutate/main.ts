/**
 * `deno task mutate` breaks the rules of the protocol one at a time, in a copy of the production
 * code, and reports how many worlds the simulator needs to detect each mutation. The exit code is 1
 * if a mutation is not detected.
 *
 * `--list` prints the mutations, one per line. Arguments select mutations by name, by number or by
 * a range such as `34-65`. `--jobs N` runs N mutations in parallel. The default is one per core.
 */

import { errorMessage } from "../../src/base/errors.ts";
import { checkPatches, type Mutation } from "./mutation.ts";
import { MUTATIONS } from "./mutations.ts";
import { withMutatedTree } from "./mutated_tree.ts";
import { type Hunt, PROGRAMMING_ERROR } from "./hunt.ts";
import { readSelection, UsageError } from "./selection.ts";

/** The length of each world's fault phase, in simulated minutes. */
const MINUTES = 5;
const FIRST_SEED = 1;
/**
 * The processor time allowed for each world, in seconds. Real time would depend on the load. An endless
 * loop does not count as a detection.
 */
const WORLD_SECONDS = 10;

const ROOT = new URL("../../", import.meta.url).pathname;

/** The arguments with which a shell runs Deno, and kills it after this much processor time. */
function denoWithin(seconds: number): string[] {
  return ["-c", `ulimit -t ${seconds} && exec "$@"`, "sh", Deno.execPath()];
}

/** Simulates worlds with the copy of the source tree in `folder`. */
async function runHunt(
  folder: string,
  from: number,
  worlds: number,
  { mode, focus = [], world, theme }: Mutation,
): Promise<Hunt> {
  const { code, signal, stdout, stderr } = await new Deno.Command("sh", {
    args: [
      ...denoWithin(60 + WORLD_SECONDS * worlds),
      ...["run", "-A", "--quiet", "--no-check", "--config", `${folder}/deno.json`],
      `${folder}/tools/mutate/hunt.ts`,
      ...[from, worlds, MINUTES].map(String),
      ...[
        world === undefined ? mode ?? "any" : "any",
        focus.join(","),
        JSON.stringify(world ?? null),
      ],
      ...(theme === undefined ? [] : [theme]),
    ],
    stdin: "null",
  }).output();
  const decode = (bytes: Uint8Array) => new TextDecoder().decode(bytes);
  if (signal === "SIGKILL") throw new Error(`${worlds} worlds from seed ${from} on do not end`);
  if (code !== 0) throw new Error(`${folder}: ${decode(stderr)}`);
  return JSON.parse(decode(stdout)) as Hunt;
}

/** Runs a test file in the tree in `folder`, and reports the first test that fails. */
async function runTests(folder: string, file: string): Promise<Hunt> {
  const { stdout } = await new Deno.Command("sh", {
    args: [...denoWithin(30 * WORLD_SECONDS), "test", "-A", "--no-check", "--fail-fast", file],
    cwd: folder,
    env: { NO_COLOR: "1", BASCULE_FULL: "1" },
  }).output();
  const said = new TextDecoder().decode(stdout);
  const [crash = null] = PROGRAMMING_ERROR.exec(said) ?? [];
  const violation = crash === null ? /^(.*) \.\.\. FAILED/m.exec(said)?.[1] ?? null : null;
  return { tried: 1, seed: violation === null ? null : 0, violation, crash };
}

/**
 * Searches for a world that detects the mutation. A world that also fails without the mutation
 * proves nothing and is skipped. Throws if the patches do not apply or the search cannot run.
 */
export function huntMutation(mutation: Mutation): Promise<Hunt> {
  const { seeds } = mutation;
  return withMutatedTree(mutation, async (folder) => {
    if (mutation.test !== undefined) return runTests(folder, mutation.test);
    let tried = 0;
    let crash: string | null = null;
    for (let from = FIRST_SEED; tried < seeds;) {
      const found = await runHunt(folder, from, seeds - tried, mutation);
      tried += found.tried;
      crash ??= found.crash;
      if (found.seed === null) break;
      const { violation } = await runHunt(ROOT, found.seed, 1, mutation);
      if (violation === null) return { ...found, tried };
      from = found.seed + 1;
    }
    return { tried, seed: null, violation: null, crash };
  });
}

function row(mutation: Mutation, { tried, seed, violation, crash }: Hunt): string {
  const { number, name, seeds, patches, harmless } = mutation;
  const found = seed !== null
    ? `found ${mutation.test ? "by a test" : `after ${tried} of ${seeds} worlds`}`
    : harmless === undefined
    ? `SURVIVES ${seeds} worlds`
    : `harmless in ${seeds} worlds`;
  const why = crash === null ? harmless ?? "" : `the mutated code crashes: ${crash}`;
  return [
    String(number).padStart(3),
    name.padEnd(30),
    patches[0]!.file.padEnd(28),
    found.padEnd(30),
    violation?.split("\n")[0] ?? why,
  ].join("  ");
}

/** Prints a line, and exits if the reader has closed the pipe. */
function say(line: string): void {
  try {
    Deno.stdout.writeSync(new TextEncoder().encode(line + "\n"));
  } catch (error) {
    if (!(error instanceof Deno.errors.BrokenPipe)) throw error;
    Deno.exit(1);
  }
}

async function main(args: readonly string[]): Promise<number> {
  const { list, jobs, mutations } = readSelection(args, MUTATIONS);
  if (list) {
    for (const { number, name } of mutations) say(`${String(number).padStart(3)} ${name}`);
    return 0;
  }
  const queue = [...mutations];
  // Check all patches first, so that a stale one is not discovered hours into the run.
  for (const mutation of queue) checkPatches(mutation);
  let survivors = 0;
  const worker = async () => {
    for (let next = queue.shift(); next !== undefined; next = queue.shift()) {
      try {
        const found = await huntMutation(next);
        if (found.seed === null && next.harmless === undefined) survivors++;
        say(row(next, found));
      } catch (error) {
        // A mutation that cannot run counts as undetected. Continue with the others.
        survivors++;
        say(`${next.number} ${next.name}: ${errorMessage(error)}`);
      }
    }
  };
  await Promise.all(Array.from({ length: jobs ?? navigator.hardwareConcurrency }, worker));
  say(`${survivors} survive`);
  return survivors === 0 ? 0 : 1;
}

if (import.meta.main) {
  try {
    Deno.exit(await main(Deno.args));
  } catch (error) {
    if (!(error instanceof UsageError)) throw error;
    Deno.stderr.writeSync(new TextEncoder().encode(`mutate: ${error.message}\n`));
    Deno.exit(2);
  }
}
