/** Damages a text in the ways in which a person, an editor or an interrupted copy might. */

import type { SeededRandom } from "../../src/sim/ground/seeded_random.ts";

/** Adding 1 to this number does not change it. */
const HUGE = `${2 ** 53}`;

const ODD_WORDS = [
  ...`" ' \\ { } ( ) [ ] < > ; : :: , # ! = * / . - $ @ % & | \${X} \${_PWD} $id= &#10;`.split(" "),
  ...["0", "-1", "1.5", "1e99", "65536", HUGE, "9".repeat(400), "INFINITY", "NaN"],
  ...["__proto__", "constructor", "toString", "é", "x".repeat(3000)],
  ...["", " ", " = ", '""', "\n", "\\\n", "\t", "\0", "\u2028"],
];

type Mutation = (text: string, random: SeededRandom) => string;

/** Replaces one of the parts between, or in, the matches of a pattern with one group. */
function replacing(
  pattern: RegExp,
  replace: (part: string, random: SeededRandom, all: readonly string[]) => string,
): Mutation {
  return (text, random) => {
    const parts = text.split(pattern);
    const at = random.below(parts.length);
    return parts.with(at, replace(parts[at]!, random, parts)).join("");
  };
}

const WORDS = /([\w./-]+)/;
const LINES = /(?<=\n)/;

const MUTATIONS: readonly Mutation[] = [
  replacing(WORDS, (_, random) => random.pick(ODD_WORDS)),
  replacing(WORDS, (part, random) => part + random.pick(ODD_WORDS)),
  replacing(WORDS, (_, random, all) => random.pick(all)),
  replacing(WORDS, (part) => ` ${part} `),
  replacing(WORDS, () => ""),
  replacing(LINES, () => ""),
  replacing(LINES, (line, random, all) => line + random.pick(all)),
  replacing(LINES, (line) => line + line),
  replacing(LINES, (line, random) => `${line.slice(0, random.below(line.length))}\n`),
  (text, random) => text.slice(0, random.below(text.length)),
  // Some faults need the same value in two places, such as the sections of both hosts.
  (text, random) => {
    const word = random.pick(text.match(/[a-z]+|\d+/gi) ?? [""]);
    const replacement = random.pick(ODD_WORDS);
    return text.replace(/[a-z]+|\d+/gi, (each) => each === word ? replacement : each);
  },
];

/** The text after one to three mutations. */
export function mutated(text: string, random: SeededRandom): string {
  for (let left = 1 + random.below(3); left > 0; left--) {
    text = random.pick(MUTATIONS)(text, random);
  }
  return text;
}
