/** Describes the commands as data, which is read from their parsers. */
import type { DocEntry, DocPage } from "@optique/core/doc";
import { formatMessage, type Message } from "@optique/core/message";
import { getDocPageSync } from "@optique/core/parser";
import { formatUsage, formatUsageTerm, type Usage } from "@optique/core/usage";
import type { Command } from "../base/command.ts";
import { VARIABLES } from "../base/global_options.ts";
import { globalOptions } from "../base/options.ts";
import { BRIEFS } from "./briefs.ts";
import { EXAMPLES } from "./examples.ts";

/** An option, an argument or an exit code, with its description. */
export type Item = readonly [term: string, text: string];

/** One command, a family of commands such as `volume`, or the whole program. */
export interface CommandEntry {
  /** The words that select the command, such as `volume create`. Empty for the program. */
  readonly name: string;
  readonly brief: string;
  /** Further details; empty if there are none. */
  readonly description: string;
  /** The usage with all options. Undefined for a family. */
  readonly synopsis: string | undefined;
  readonly terms: readonly Term[];
  readonly options: readonly Item[];
  readonly examples: readonly string[];
  /** The commands of a family, except the hidden ones. */
  readonly members: readonly CommandEntry[];
}

/** The syntax of an option or an argument. */
export interface Term {
  /** Empty for an argument. */
  readonly names: readonly string[];
  /** The placeholder for the value, such as `FILE`. Undefined for an option without a value. */
  readonly value: string | undefined;
  readonly isRequired: boolean;
  readonly repeats: boolean;
  readonly isHidden: boolean;
}

const BLANK = {
  description: "",
  synopsis: undefined,
  terms: [],
  options: [],
  examples: [],
  members: [],
} as const;

/** The shells for which the parser library has completion scripts. */
export const SHELLS: readonly string[] = ["bash", "zsh", "fish", "nu", "pwsh"];

/** These commands need all the others, so `usage.ts` provides them. */
const BUILT_IN: readonly CommandEntry[] = [{
  ...BLANK,
  name: "help",
  brief: "Show the common commands, or the help for one command.",
  synopsis: "bascule help [--all] [COMMAND...]",
  options: [["--all", "List every command, and the global options."]],
  examples: examplesOf("help"),
}, {
  ...BLANK,
  name: "completions",
  brief: "Print a shell completion script.",
  description: "The packages install the scripts for bash, zsh and fish.",
  synopsis: "bascule completions SHELL",
  options: [["SHELL", `One of ${SHELLS.join(", ")}.`]],
  examples: examplesOf("completions"),
}];

export const GLOBAL_TERMS: readonly Term[] = termsOf(globalOptions.usage);

/** The program, with these commands and the built-in ones as its members. */
export function catalogOf(commands: readonly Command[]): CommandEntry {
  const members = commands.flatMap((command) =>
    command.usage.flatMap((term) =>
      term.type === "command" && !term.hidden ? [entryOf(command, [term.name])] : []
    )
  );
  return programOf(members);
}

/** Like {@linkcode catalogOf} for all commands, but with only their briefs, so that none is loaded. */
export function outline(): CommandEntry {
  return programOf(Object.entries(BRIEFS).map(([name, brief]) => ({ ...BLANK, name, brief })));
}

function programOf(members: readonly CommandEntry[]): CommandEntry {
  return {
    ...BLANK,
    name: "",
    brief: "High availability for two or three Linux machines: failover and replicated storage.",
    members: [...members, ...BUILT_IN],
  };
}

/** The options that every command accepts. */
export function globalItems(): Item[] {
  const withVariable = ([term, text]: Item): Item => {
    const [, variable] = Object.entries(VARIABLES).find(([option]) => term.includes(option))!;
    return [term, `${text} Environment: ${variable}.`];
  };
  return [
    ...entriesOf(getDocPageSync(globalOptions)!).map(itemOf).map(withVariable),
    ["-h, --help", "Show the help for the command."],
    ["--version", "Show the version of bascule."],
  ];
}

/** The name of a command within its family. */
export function lastWord({ name }: CommandEntry): string {
  return name.slice(name.lastIndexOf(" ") + 1);
}

/** The words with which a user runs the command. */
export function invocation({ name }: CommandEntry): string {
  return `bascule ${name}`.trimEnd();
}

function entryOf(command: Command, words: readonly string[]): CommandEntry {
  const page = getDocPageSync(command, words)!;
  const [name, usage] = [words.join(" "), page.usage ?? []];
  const members = namesIn(page).map((member) => entryOf(command, [...words, member]));
  const common = { name, brief: plain(page.brief), description: plain(page.description), members };
  return members.length > 0 ? { ...BLANK, ...common } : {
    ...common,
    synopsis: formatUsage("bascule", usage),
    terms: termsOf(usage),
    options: entriesOf(page).map(itemOf),
    examples: examplesOf(name),
  };
}

function examplesOf(name: string): string[] {
  return EXAMPLES.filter((line) => `${line} `.startsWith(`${name} `))
    .map((line) => `bascule ${line}`);
}

function termsOf(usage: Usage, isRequired = true, repeats = false): Term[] {
  return usage.flatMap((term): Term[] => {
    if (term.type === "optional") return termsOf(term.terms, false, repeats);
    if (term.type === "multiple") return termsOf(term.terms, isRequired && term.min > 0, true);
    if (term.type === "exclusive") return termsOf(term.terms.flat(), false, repeats);
    if (term.type !== "option" && term.type !== "argument") return [];
    const names = term.type === "option" ? term.names : [];
    return [{ names, value: term.metavar, isRequired, repeats, isHidden: Boolean(term.hidden) }];
  });
}

function namesIn(page: DocPage): string[] {
  return entriesOf(page).flatMap(({ term }) => term.type === "command" ? [term.name] : []);
}

function entriesOf({ sections }: DocPage): DocEntry[] {
  return sections.flatMap(({ entries }) => entries);
}

function itemOf({ term, description, default: otherwise }: DocEntry): Item {
  const suffix = otherwise === undefined ? "" : ` Default: ${plain(otherwise)}.`;
  return [
    formatUsageTerm(term, { optionsSeparator: ", ", context: "doc" }),
    `${plain(description)}${suffix}`.trim(),
  ];
}

function plain(text: Message | undefined): string {
  return formatMessage(text ?? [], { quotes: false }).replace(/\s+/g, " ");
}
