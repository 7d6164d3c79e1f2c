/**
 * Explains why a command line was rejected. The parser's own suggestions come from the whole grammar,
 * and are therefore often invalid for the command that was named.
 */
import { nearest } from "../../config/syntax/suggest.ts";
import { type CommandEntry, GLOBAL_TERMS, invocation, lastWord, type Term } from "./catalog.ts";
import { wrapped } from "../../base/wrapped.ts";
import { termText, usageLine } from "./pages.ts";

/** The words by which administrators know some commands from other cluster managers. */
const SYNONYMS: Readonly<Record<string, readonly string[]>> = {
  move: ["failover", "switchover", "migrate", "relocate"],
};

/** The command or family that a command line names, and the words that follow its name. */
export interface Named {
  readonly entry: CommandEntry;
  readonly rest: readonly string[];
}

/** Follows the words for as long as they name commands. Global options may precede each name. */
export function findNamed(entry: CommandEntry, args: readonly string[]): Named {
  if (entry.members.length === 0) return { entry, rest: args };
  const rest = afterGlobals(args);
  const member = entry.members.find((each) => lastWord(each) === rest[0]);
  return member === undefined ? { entry, rest } : findNamed(member, rest.slice(1));
}

/** Skips the leading global options, except one that lacks its value. */
export function afterGlobals(args: readonly string[]): readonly string[] {
  const [word = ""] = args;
  const length = nameOf(word) === word ? 2 : 1;
  const isGlobal = optionFor(word, GLOBAL_TERMS) !== undefined && length <= args.length;
  return isGlobal ? afterGlobals(args.slice(length)) : args;
}

/** Finds an unknown, surplus or missing word. Only the parser can judge the values. */
export function findError({ entry, rest }: Named): string | undefined {
  return entry.members.length > 0 ? notAMember(entry, rest[0]!) : errorInTerms(entry, rest);
}

/** The whole message for an error. */
export function usageError(entry: CommandEntry, error: string, width: number): string {
  const names = entry.name === "" ? "" : entry.members.map(lastWord).join(", ");
  return [
    `${invocation(entry)}: ${error}`,
    usageLine(entry),
    ...(names === "" ? [] : wrapped(`Commands: ${names}`, "", "  ", width)),
    entry.name === "" ? 'See "bascule help --all".' : `See "${invocation(entry)} --help".`,
  ].join("\n");
}

function notAMember({ members }: CommandEntry, word: string): string {
  if (isOption(word)) {
    const global = optionFor(word, GLOBAL_TERMS);
    if (global !== undefined) return `${word} requires ${global.value}.`;
    return `${nameOf(word)} is not a global option.` +
      (similarOptions(word, GLOBAL_TERMS) || " Write the options of a command after its name.");
  }
  const nested = members.flatMap((each) => each.members);
  const among = (entries: readonly CommandEntry[]) => {
    const names = similar(word, entries.map(lastWord));
    return entries.filter((each) => names.includes(lastWord(each)));
  };
  const guesses = [
    nested.filter((each) => lastWord(each) === word),
    members.filter(({ name }) => SYNONYMS[name]?.includes(word)),
    among(members),
    among(nested),
  ].find(({ length }) => length > 0) ?? [];
  return `there is no command ${JSON.stringify(word)}.${question(guesses.map(invocation))}`;
}

function errorInTerms(entry: CommandEntry, args: readonly string[]): string | undefined {
  const terms = [...entry.terms, ...GLOBAL_TERMS];
  const [words, values, given] = [[...args], [] as string[], new Set<Term>()];
  for (let word = words.shift(); word !== undefined; word = words.shift()) {
    if (word === "--") values.push(...words.splice(0));
    else if (!isOption(word)) values.push(word);
    else {
      const [name, term] = [nameOf(word), optionFor(word, terms)];
      if (term === undefined) return `there is no option ${name}.${similarOptions(word, terms)}`;
      if (given.has(term) && !term.repeats) return `${name} may be given only once.`;
      if (term.value === undefined && name !== word) return `${name} takes no value.`;
      if (term.value !== undefined && name === word && words.shift() === undefined) {
        return `${name} requires ${term.value}.`;
      }
      given.add(term);
    }
  }
  for (const term of terms.filter(({ names }) => names.length === 0)) {
    if (values.splice(0, term.repeats ? Infinity : 1).length > 0) given.add(term);
  }
  if (values.length > 0) return `unexpected argument ${JSON.stringify(values[0])}.`;
  const missing = terms.filter((term) => term.isRequired && !given.has(term)).map(termText);
  if (missing.length === 0) return undefined;
  return `${missing.join(" and ")} ${missing.length > 1 ? "are" : "is"} missing.`;
}

function isOption(word: string): boolean {
  return /^-./.test(word);
}

/** Only a long option can have its value after an equals sign. */
function nameOf(word: string): string {
  return word.startsWith("--") ? word.split("=")[0]! : word;
}

function optionFor(word: string, terms: readonly Term[]): Term | undefined {
  return terms.find(({ names }) => names.includes(nameOf(word)));
}

function similarOptions(word: string, terms: readonly Term[]): string {
  // The hyphens are left out, because they would make all short names look alike.
  const bare = (name: string) => name.replace(/^-+/, "");
  const names = [
    ...terms.flatMap((term) => term.isHidden ? [] : term.names),
    "--help",
    "--version",
  ];
  const guesses = similar(bare(nameOf(word)), names.map(bare));
  return question(names.filter((name) => guesses.includes(bare(name))));
}

/** The names that `word` abbreviates, or else the one that it may be a typo of. */
function similar(word: string, names: readonly string[]): string[] {
  const longer = names.filter((name) => word !== "" && name.startsWith(word));
  const guess = nearest(word, names);
  return longer.length > 0 || guess === undefined ? longer : [guess];
}

function question(guesses: readonly string[]): string {
  return guesses.length === 0 ? "" : ` Did you mean "${guesses.join('" or "')}"?`;
}
