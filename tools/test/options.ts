/** Parses the command line of the test runner. */
import type { Shard, TestSet } from "./plan.ts";

const SETS: ReadonlyMap<string, TestSet> = new Map([
  ["--quick", "quick"],
  ["--minimal", "quick"],
  ["--simulations", "simulations"],
  ["--rest", "rest"],
  ["--all", "all"],
  ["--long", "long"],
  ["--full", "full"],
]);

/** What to run. */
export interface Options {
  readonly set: TestSet;
  /** Whether optional programs are hidden. */
  readonly hides: boolean;
  readonly shard: Shard;
  readonly paths: readonly string[];
}

/**
 * Returns undefined if the arguments name no set, and are therefore meant for `deno test`.
 *
 * @throws {TypeError} with the usage if the arguments are invalid
 */
export function parseOptions([first = "--quick", ...rest]: readonly string[]): Options | undefined {
  const set = SETS.get(first);
  if (set === undefined) return undefined;
  const at = rest.indexOf("--shard");
  const [, shard = ""] = at < 0 ? ["", "1/1"] : rest.splice(at, 2);
  const [, number = 0, count = 0] = /^(\d+)\/(\d+)$/.exec(shard)?.map(Number) ?? [];
  if (number < 1 || number > count || rest.some((path) => path.startsWith("-"))) {
    const sets = [...SETS.keys()].join("|");
    throw new TypeError(`usage: deno task test ${sets} [--shard NUMBER/COUNT] [PATH]...`);
  }
  return { set, hides: first === "--minimal", shard: { number, count }, paths: rest };
}
