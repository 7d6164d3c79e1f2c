/** Generates `docs/reference/commands.md`. */
import {
  commandEntries,
  type CommandEntry,
  EXIT_CODES,
  globalItems,
  type Item,
} from "./command_reference.ts";

const WIDTH = 100;

/** The whole page, in Markdown. */
export function commandsPage(): string {
  const entries = commandEntries();
  const overview = entries.filter(({ synopsis }) => synopsis !== undefined).map((entry) =>
    `| [\`${entry.name}\`](#bascule-${entry.name.replaceAll(" ", "-")}) | ${prose(entry.brief)} |`
  );
  return [
    "# Command reference",
    "<!-- Generated from src/cli. To update: BASCULE_REWRITE=1 deno task test tests/docs -->",
    "This page lists every command with its options. The `--help` option and the manual page\n" +
    "bascule(8) contain the same text. Commands write their results to standard output, and errors\n" +
    "and warnings to standard error.",
    ["| Command | Purpose |", "| --- | --- |", ...overview].join("\n"),
    "## Global options",
    "Every command accepts these options, before or after the command name.",
    table("Option", globalItems()),
    "## Exit codes",
    table("Code", EXIT_CODES),
    ...entries.flatMap(commandBlocks),
  ].join("\n\n") + "\n";
}

function commandBlocks({ name, brief, description, synopsis, options }: CommandEntry): string[] {
  return [
    `${name.includes(" ") ? "###" : "##"} bascule ${name}`,
    wrap(prose(`${brief} ${description}`).trim().split(" "), ""),
    // Lines break between options, never between an option and its value.
    ...(synopsis ? ["```text\n" + wrap(synopsis.split(/ (?=[[(]|--)/), "    ") + "\n```"] : []),
    ...(options.length === 0 ? [] : [table("Argument or option", options)]),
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

function wrap(words: readonly string[], indent: string): string {
  const lines: string[] = [];
  for (const word of words) {
    const line = lines.at(-1);
    if (line === undefined) lines.push(word);
    else if (line.length + 1 + word.length > WIDTH) lines.push(indent + word);
    else lines[lines.length - 1] = `${line} ${word}`;
  }
  return lines.join("\n");
}
