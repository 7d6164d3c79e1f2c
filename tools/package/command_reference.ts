/**
 * The command reference as data, read from the parsers that also produce `--help`. Both bascule(8)
 * and `docs/reference/commands.md` are generated from it.
 */
import { or } from "@optique/core/constructs";
import type { DocEntry, DocPage } from "@optique/core/doc";
import { formatMessage, type Message } from "@optique/core/message";
import { getDocPageSync } from "@optique/core/parser";
import { formatUsage, formatUsageTerm } from "@optique/core/usage";
import { EXIT } from "../../src/base/exit.ts";
import { globalOptions } from "../../src/cli/base/options.ts";
import { loadCommands } from "../../src/cli/commands.ts";

const commands = await loadCommands();

/** An option, an argument or an exit code, with its description. */
export type Item = readonly [term: string, text: string];

/** One command, or a family of commands such as `volume`. */
export interface CommandEntry {
  /** The words that select the command, such as `volume create`. */
  readonly name: string;
  readonly brief: string;
  /** Further details; empty if there are none. */
  readonly description: string;
  /** Undefined for a family, whose members follow it as separate entries. */
  readonly synopsis: string | undefined;
  readonly options: readonly Item[];
}

/** The exit codes that all commands share. */
export const EXIT_CODES: readonly Item[] = [
  [String(EXIT.done), "The command succeeded. Warnings do not change the exit code."],
  [
    String(EXIT.failed),
    "The command failed. For example, the agent is not running, the cluster refused the request, " +
    "or the operation did not complete in time.",
  ],
  [String(EXIT.usage), "The command line, the configuration file or the key file is invalid."],
  [
    String(EXIT.degraded),
    'For "bascule health" and "bascule apply", the cluster is DEGRADED. ' +
    'For "bascule update", the local node is rebooting.',
  ],
  [String(EXIT.down), 'For "bascule health" and "bascule apply", the cluster is DOWN.'],
  [String(EXIT.pending), 'For "bascule apply --dry-run", changes are pending.'],
];

/** The parser library provides these commands, so `commands` does not list them. */
const BUILT_IN: readonly CommandEntry[] = [{
  name: "help",
  brief: "Show the list of commands, or the help for one command.",
  description: "",
  synopsis: "bascule help [COMMAND...]",
  options: [],
}, {
  name: "completions",
  brief: "Print a shell completion script.",
  description: "The Debian package installs the scripts for bash, zsh and fish.",
  synopsis: "bascule completions SHELL",
  options: [["SHELL", "The shell to print the script for, such as bash, zsh or fish."]],
}];

/** The options that every command accepts. */
export function globalItems(): Item[] {
  return [
    ...entriesOf(getDocPageSync(globalOptions)!).map(itemOf),
    ["-h, --help", "Show the help for the command."],
    ["--version", "Show the version of bascule."],
  ];
}

/** Every command that is not hidden, in the order of the help. */
export function commandEntries(): CommandEntry[] {
  return [...entriesBelow([]), ...BUILT_IN];
}

/** The command that `words` select, and all commands that begin with those words. */
function entriesBelow(words: readonly string[]): CommandEntry[] {
  const page = getDocPageSync(or(...commands), words)!;
  const entries = entriesOf(page);
  const members = entries.flatMap(({ term }) => term.type === "command" ? [term.name] : []);
  const isFamily = members.length > 0;
  const own: CommandEntry = {
    name: words.join(" "),
    brief: plain(page.brief),
    description: plain(page.description),
    synopsis: isFamily ? undefined : formatUsage("bascule", page.usage ?? []),
    options: isFamily ? [] : entries.map(itemOf),
  };
  return [
    ...(words.length === 0 ? [] : [own]),
    ...members.flatMap((name) => entriesBelow([...words, name])),
  ];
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
