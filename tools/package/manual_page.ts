/** bascule(8), made of the parsers that `--help` is made of. */
import { or } from "@optique/core/constructs";
import type { DocEntry, DocPage } from "@optique/core/doc";
import { formatMessage, type Message } from "@optique/core/message";
import { getDocPageSync } from "@optique/core/parser";
import { formatUsage, formatUsageTerm } from "@optique/core/usage";
import { BRIEF } from "../../src/cli/cli.ts";
import { commands } from "../../src/cli/commands.ts";
import { DEFAULT_KEY_FILE } from "../../src/cli/config/config_key.ts";
import { globalOptions } from "../../src/cli/base/options.ts";
import { DEFAULT_PATHS } from "../../src/config/sections/cluster.ts";
import { DEFAULT_CONFIG_FILE } from "../../src/config/load.ts";

/** What roff would act on, or set as another character than a shell takes: groff_char(7). */
const ESCAPES: Readonly<Record<string, string>> = {
  "\\": "\\e",
  "-": "\\-",
  '"': "\\(dq",
  "'": "\\(aq",
  "`": "\\(ga",
  "^": "\\(ha",
  "~": "\\(ti",
};

/** A line of roff that shows this text, whatever is in it. */
export function roff(text: string): string {
  const byNumber = (char: string) =>
    `\\[u${char.codePointAt(0)!.toString(16).toUpperCase().padStart(4, "0")}]`;
  return text.trim().replace(/\s+/g, " ")
    .replace(/[\\"'`^~-]|[^ -~]/gu, (char) => ESCAPES[char] ?? byNumber(char))
    .replace(/^\./, "\\&.");
}

/** The whole page. */
export function manualPage(version: string, date: Date): string {
  return [
    `.TH BASCULE 8 ${date.toISOString().slice(0, 10)} "bascule ${roff(version)}"`,
    ".nh",
    ".ad l",
    ".SH NAME",
    "bascule \\- high availability for two or three Linux machines",
    ".SH SYNOPSIS",
    "\\fBbascule\\fR \\fICOMMAND\\fR [\\fIOPTION\\fR...]",
    ".SH DESCRIPTION",
    roff(plain(BRIEF)),
    ".SH OPTIONS",
    ...entriesOf(getDocPageSync(globalOptions)!).flatMap(entryLines),
    ...item("-h, --help", "Show what a command takes."),
    ...item("--version", "Show the version."),
    ".SH COMMANDS",
    ...commandLines([]),
    ".SS completions",
    "Write the script by which a shell completes: bascule completions bash, zsh or fish.",
    ".SH EXIT STATUS",
    ...item("0", "Done."),
    ...item("1", "Failed."),
    ...item("2", "Bad usage or bad configuration."),
    ".SH FILES",
    ...item(DEFAULT_CONFIG_FILE, "The configuration, the same on every node."),
    ...item(DEFAULT_KEY_FILE, "The cluster's secret key."),
    ...item(DEFAULT_PATHS.state, "The votes and the journal of this node."),
    ...item(DEFAULT_PATHS.runtime, "The agent's sockets."),
    ".SH SEE ALSO",
    "The manual, and an annotated configuration, in /usr/share/doc/bascule.",
    "",
  ].join("\n");
}

/** Of the command that `words` name, or of all that begin with them. */
function commandLines(words: readonly string[]): string[] {
  const page = getDocPageSync(or(...commands), words)!;
  const entries = entriesOf(page);
  const members = entries.flatMap(({ term }) => term.type === "command" ? [term.name] : []);
  return [
    ...(words.length === 0 ? [] : [`.SS ${roff(words.join(" "))}`, roff(plain(page.brief))]),
    ...(members.length > 0 ? members.flatMap((name) => commandLines([...words, name])) : [
      ".PP",
      `\\fB${roff(formatUsage("bascule", page.usage ?? []))}\\fR`,
      ...entries.flatMap(entryLines),
    ]),
  ];
}

function entriesOf({ sections }: DocPage): DocEntry[] {
  return sections.flatMap(({ entries }) => entries);
}

function entryLines({ term, description, default: otherwise }: DocEntry): string[] {
  const text = plain(description) + (otherwise === undefined ? "" : ` [${plain(otherwise)}]`);
  return item(formatUsageTerm(term, { optionsSeparator: ", ", context: "doc" }), text);
}

function item(term: string, text: string): string[] {
  return [".TP", `\\fB${roff(term)}\\fR`, roff(text)];
}

function plain(text: Message | undefined): string {
  return formatMessage(text ?? [], { quotes: false });
}
