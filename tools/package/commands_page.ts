/** Generates `docs/reference/commands.md`. */
import { type CommandEntry, globalItems, type Item } from "../../src/cli/help/catalog.ts";
import { WIDTH, wrapped } from "../../src/base/wrapped.ts";
import { exampleLines } from "../../src/cli/help/pages.ts";
import { TASKS } from "../../src/cli/help/tasks.ts";
import { commandEntries, EXIT_CODES } from "./command_reference.ts";

/** An option that this many commands describe in the same words is listed only once. */
const MIN_COMMON_USES = 4;

/** The whole page, in Markdown. */
export function commandsPage(): string {
  const entries = commandEntries();
  const common = commonItems(entries);
  const overview = Object.entries(TASKS).map(([task, names]) =>
    `| ${task} | ${names.map((name) => `[\`${name}\`](#bascule-${name})`).join(", ")} |`
  );
  return [
    "# Command reference",
    "<!-- Generated from src/cli. To update: BASCULE_REWRITE=1 deno task test tests/docs -->",
    "This page lists every command with its options. The `--help` option and the manual page\n" +
    "bascule(8) contain the same text. Commands write their results to standard output, and errors\n" +
    "and warnings to standard error.",
    ["| Task | Commands |", "| --- | --- |", ...overview].join("\n"),
    "## Global options",
    "Every command accepts these options, before or after the command name. An option overrides\n" +
    "its environment variable.",
    table("Option", globalItems()),
    "## Common arguments and options",
    "These have the same meaning in every synopsis, unless the command describes them itself.",
    table("Argument or option", [...common]),
    "## Exit codes",
    table("Code", EXIT_CODES),
    ...entries.flatMap((entry) => commandBlocks(entry, common)),
  ].join("\n\n") + "\n";
}

/** Maps each common argument or option to its most frequent description. */
function commonItems(entries: readonly CommandEntry[]): Map<string, string> {
  const uses = Map.groupBy(entries.flatMap(({ options }) => options), (item) => item.join("\n"));
  const frequent = [...uses.values()].filter(({ length }) => length >= MIN_COMMON_USES);
  // A later entry of a map replaces an earlier one.
  const byTerm = new Map(frequent.sort((a, b) => a.length - b.length).map(([item]) => item!));
  return new Map([...byTerm].sort());
}

function commandBlocks(entry: CommandEntry, common: ReadonlyMap<string, string>): string[] {
  const { name, brief, description, synopsis } = entry;
  const examples = exampleLines(entry, WIDTH).filter((line) => line !== `bascule ${name}`);
  const options = entry.options.filter(([term, text]) => common.get(term) !== text);
  return [
    `${name.includes(" ") ? "###" : "##"} bascule ${name}`,
    wrapped(prose(`${brief} ${description}`).trim().split(" "), "", "").join("\n"),
    // Lines break between options, never between an option and its value.
    ...(synopsis
      ? ["```text\n" + wrapped(synopsis.split(/ (?=[[(]|--)/), "", "    ").join("\n") + "\n```"]
      : []),
    ...(options.length === 0 ? [] : [table("Argument or option", options)]),
    ...(examples.length === 0 ? [] : [["```sh", ...examples, "```"].join("\n")]),
  ];
}

function table(heading: string, items: readonly Item[]): string {
  const rows = items.map(([term, text]) => [`\`${term}\``, prose(text)]);
  return [[heading, "Meaning"], ["---", "---"], ...rows]
    .map((cells) => `| ${cells.map((cell) => cell.replaceAll("|", "\\|")).join(" | ")} |`)
    .join("\n");
}

/** Sets quoted commands and option names as code, and escapes Markdown in the remaining text. */
function prose(text: string): string {
  return text.replace(
    /"(bascule [^"]*)"|(?<![\w-])(--[a-z][a-z-]*)|[\\`*<[~]/g,
    (char, command, option) => command ?? option ? `\`${command ?? option}\`` : `\\${char}`,
  );
}
