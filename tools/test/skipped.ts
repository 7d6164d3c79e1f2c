/**
 * Finds the skipped tests in the output of a process, and plans the jobs that run them with the
 * programs that were hidden from them.
 *
 * @module
 */
import { stripVTControlCharacters as plain } from "node:util";
import { LONG } from "./long.ts";
import { packagesFor } from "./packages.ts";
import type { Job } from "./plan.ts";

const SKIPPED = /^(\s*)(?:not run here \((.*?)\): )?(.*) \.\.\. ignored \(/;
/** The line above the steps of a test. */
const PARENT = /^(\S.*) \.\.\.$/;

/** Deno inserts this notice wherever the output stands when a test has become slow. */
const SLOW = /(?<=^| \.\.\.)'.*' has been running for over \(.*\)\n/gm;

/** A test or a step that was skipped. */
export interface Skip {
  /** The name that the test has when it runs. For a step, it is the name of the step's test. */
  readonly test: string;
  readonly isStep: boolean;
  readonly needs: readonly string[];
}

/** The tests and steps in the output of `deno test` that lack something on this machine. */
export function skipsIn(output: string): Skip[] {
  return ignoredIn(output).filter(({ needs }) => !needs.includes(LONG));
}

/** The number of long tests that were left out. */
export function longTestsIn(output: string): number {
  return ignoredIn(output).filter(({ needs }) => needs.includes(LONG)).length;
}

function ignoredIn(output: string): Skip[] {
  let parent = "";
  return plain(output).replace(SLOW, "").split("\n").flatMap((line) => {
    parent = PARENT.exec(line)?.[1] ?? parent;
    const [, indent, reason = "an unnamed property of the machine", name] = SKIPPED.exec(line) ??
      [];
    if (name === undefined) return [];
    const isStep = indent !== "";
    return {
      test: isStep ? parent : name,
      isStep,
      needs: reason.replace(/^needs /, "").split(", "),
    };
  });
}

/**
 * The jobs for the tests that were skipped while programs were hidden. Each test gets the packages that
 * it asks for. If it asks for no further package, it gets a last attempt with nothing hidden.
 */
export function followUps({ visible, ...job }: Job, output: string): Job[] {
  if (visible === undefined) return [];
  const added = ({ needs }: Skip) => packagesFor(needs).filter((name) => !visible.includes(name));
  return [...Map.groupBy(skipsIn(output), (skip) => added(skip).join()).values()].map((skips) => {
    const packages = added(skips[0]!);
    return {
      ...job,
      tests: [...new Set(skips.map(({ test }) => test))],
      ...(packages.length > 0 && { visible: [...visible, ...packages] }),
    };
  });
}

/** The argument of `deno test --filter` that selects these tests, also if they are skipped again. */
export function filterFor(tests: readonly string[]): string {
  const names = tests.map((name) => name.replace(/[\\^$.*+?()[\]{}|]/g, "\\$&"));
  return `/^(not run here \\(.*\\): )?(${names.join("|")})$/`;
}
