/** Lays out the help for the program, for a family and for a command. */
import { wrapped } from "../../base/wrapped.ts";
import {
  type CommandEntry,
  GLOBAL_TERMS,
  globalItems,
  invocation,
  type Item,
  lastWord,
  type Term,
} from "./catalog.ts";
import { COMMON_COMMANDS, TASKS } from "./tasks.ts";

const USAGE_WIDTH = 80;
/** A longer term gets its own line, so that it does not narrow all descriptions. */
const TERM_WIDTH = 24;

/** The help that a new administrator sees first. It fits a screen of 80 columns and 24 lines. */
export function overviewPage(program: CommandEntry, width: number): string {
  return pageOf([
    wrapped(program.brief.split(" "), "", "", width),
    [usageLine(program)],
    ...lists([["Common commands", memberItems(program, COMMON_COMMANDS)]], width),
    [
      'Run "bascule COMMAND --help" for the options and an example.',
      'Run "bascule help --all" for all commands and global options.',
    ].flatMap((line) => wrapped(line.split(" "), "", "", width)),
  ]);
}

/** The complete help for `entry`, for a screen of `width` columns. */
export function helpPage(entry: CommandEntry, width: number): string {
  const paragraph = (text: string) => text === "" ? [] : wrapped(text.split(" "), "", "", width);
  const examples = exampleLines(entry, width - 2).map((line) => `  ${line}`);
  const isOption = ([term]: Item) => term.startsWith("-");
  const globals = GLOBAL_TERMS.map(({ names }) => names.at(-1)).join(", ");
  return pageOf([
    paragraph(entry.brief),
    [usageLine(entry)],
    paragraph(entry.description),
    section(entry.examples.length > 1 ? "Examples" : "Example", examples),
    ...lists(membersByHeading(entry), width),
    ...lists([
      ["Arguments", entry.options.filter((item) => !isOption(item))],
      ["Options", entry.options.filter(isOption)],
      ["Global options", entry.name === "" ? globalItems() : []],
    ], width),
    paragraph(
      entry.members.length > 0
        ? `Run "${invocation(entry)} COMMAND --help" for the options and an example.`
        : `Global options: ${globals}. See "bascule help --all".`,
    ),
  ]);
}

function pageOf(blocks: readonly (readonly string[])[]): string {
  return blocks.filter((lines) => lines.length > 0).map((lines) => lines.join("\n")).join("\n\n");
}

/** The usage in one line. It names the optional options only if they fit. */
export function usageLine(entry: CommandEntry): string {
  const full = `Usage: ${entry.synopsis ?? `${invocation(entry)} COMMAND`}`;
  if (full.length <= USAGE_WIDTH) return full;
  const kept = entry.terms.filter(({ names, isRequired }) => isRequired || names.length === 0);
  return ["Usage:", invocation(entry), "[OPTION...]", ...kept.map(termText)].join(" ");
}

/** An option or an argument as the usage shows it. */
export function termText({ names, value, isRequired, repeats }: Term): string {
  const text = `${names.at(-1) ?? ""} ${value ?? ""}`.trim() + (repeats ? "..." : "");
  return isRequired ? text : `[${text}]`;
}

/** The examples of a command. A long one is continued as in a shell, so that it can be pasted. */
export function exampleLines({ examples }: CommandEntry, width: number): string[] {
  return examples.flatMap((example) =>
    wrapped(example.split(/ (?=--)/), "", "    ", width - 2).join(" \\\n").split("\n")
  );
}

type List = readonly [heading: string, items: readonly Item[]];

function membersByHeading(entry: CommandEntry): List[] {
  if (entry.name !== "") return [["Commands", memberItems(entry, entry.members.map(lastWord))]];
  return Object.entries(TASKS).map(([task, names]) => [task, memberItems(entry, names)]);
}

/** The members with these names, each with the first sentence of its help. */
function memberItems({ members }: CommandEntry, names: readonly string[]): Item[] {
  const named = names.flatMap((name) => members.filter((each) => lastWord(each) === name));
  return named.map((each) => [lastWord(each), each.brief.split(/(?<=\.) /)[0]!]);
}

/** Lays out lists whose descriptions all begin in the same column. */
function lists(all: readonly List[], width: number): string[][] {
  const lengths = all.flatMap(([, items]) => items.map(([term]) => term.length));
  const longest = Math.max(0, ...lengths.filter((length) => length <= TERM_WIDTH));
  const linesOf = ([term, text]: Item) =>
    [
      ...(term.length > longest ? [""] : []),
      ...wrapped(text.split(" "), "", "", width - longest - 4),
    ]
      .map((line, index) => `  ${(index === 0 ? term : "").padEnd(longest)}  ${line}`.trimEnd());
  return all.map(([heading, items]) => section(heading, items.flatMap(linesOf)));
}

function section(heading: string, lines: readonly string[]): string[] {
  return lines.length === 0 ? [] : [`${heading}:`, ...lines];
}
