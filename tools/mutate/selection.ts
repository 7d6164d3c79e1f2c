/** Parses the command line of `deno task mutate`. */

import type { Mutation } from "./mutation.ts";

export const USAGE = "usage: deno task mutate [--list] [--jobs N] [NUMBER | FIRST-LAST | NAME]...";

/** The mutations that are to be run, and how many at a time. */
export interface Selection {
  /** Lists the mutations instead of running them. */
  readonly list: boolean;
  /** The number of mutations to run in parallel, or null for one per core. */
  readonly jobs: number | null;
  readonly mutations: readonly Mutation[];
}

/** Thrown for invalid command-line arguments. */
export class UsageError extends Error {
  override readonly name = "UsageError";
}

/**
 * Parses the arguments, or throws a {@linkcode UsageError}. By default, all mutations are selected.
 */
export function readSelection(args: readonly string[], all: readonly Mutation[]): Selection {
  let list = false;
  let jobs: number | null = null;
  const wanted = new Set<Mutation>();
  const words = [...args];
  for (let word = words.shift(); word !== undefined; word = words.shift()) {
    if (word === "--list") list = true;
    else if (word === "--jobs") jobs = readJobs(words.shift());
    else if (word.startsWith("-")) throw new UsageError(`there is no option ${word}; ${USAGE}`);
    else for (const mutation of named(word, all)) wanted.add(mutation);
  }
  return {
    list,
    jobs,
    mutations: wanted.size === 0 ? all : all.filter((each) => wanted.has(each)),
  };
}

function readJobs(word: string | undefined): number {
  if (word !== undefined && /^[1-9]\d{0,2}$/.test(word)) return Number(word);
  throw new UsageError(`--jobs needs a number from 1 on, not ${word ?? "nothing"}; ${USAGE}`);
}

function named(word: string, all: readonly Mutation[]): readonly Mutation[] {
  const [, first, last = first] = /^(\d+)(?:-(\d+))?$/.exec(word) ?? [];
  const found = first === undefined
    ? all.filter(({ name }) => name === word)
    : all.filter(({ number }) => number >= Number(first) && number <= Number(last));
  if (found.length > 0) return found;
  const what = first === undefined ? "is called" : "has the number";
  throw new UsageError(`no mutation ${what} ${word}; --list names them all`);
}
