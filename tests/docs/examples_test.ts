/** Checks that bascule accepts the commands and configurations that the manual shows. */
import assert from "node:assert/strict";
import { object, or } from "@optique/core/constructs";
import { formatMessage } from "@optique/core/message";
import { parseSync } from "@optique/core/parser";
import { getStaticTOMLValue, parseTOML } from "toml-eslint-parser";
import { loadCommands } from "../../src/cli/commands.ts";
import { globalOptions } from "../../src/cli/base/options.ts";
import { parseConfig } from "../../src/config/parse.ts";
import { USUAL_DEADTIME_MS } from "../../src/config/types.ts";
import { textOf } from "../../tools/source_tree.ts";
import { blocksOf, PAGES } from "./pages.ts";

const commands = await loadCommands();

const blocksIn = (wanted: string) =>
  PAGES.flatMap(blocksOf).filter(({ language }) => language === wanted);

const PROGRAM = object({ globals: globalOptions, command: or(...commands) });

function mistakeIn(line: string): string | undefined {
  const words = line.replace(/ --help/, "").match(/(?:"[^"]*"|\S)+/g)!;
  // These are handled outside the command grammar.
  if (/^(completions|help|--help|--version)$/.test(words[0]!)) return undefined;
  const read = parseSync(PROGRAM, words);
  return read.success ? undefined : formatMessage(read.error);
}

Deno.test("every command line in the manual's code blocks is valid", () => {
  assert.match(mistakeIn("status --nonsense") ?? "", /nonsense/);
  const call =
    /(?:^|\| |^ssh \S+ )(?:bascule |npx -y deno@2 task (?:run |(?=simulate|demo)))((?:"[^"\n]*"|[^#>|&\n])+)/gm;
  const lines = blocksIn("sh").flatMap(({ page, text }) =>
    [...text.replaceAll("\\\n", " ").matchAll(call)].map(([, line]) => ({
      page,
      line,
      mistake: mistakeIn(line!),
    }))
  );
  assert.ok(lines.length >= 50, `${lines.length} lines`);
  assert.deepEqual(lines.filter(({ mistake }) => mistake), []);
});

Deno.test("every command line in the manual's prose is valid", () => {
  // Skip "bascule link 1 …", which is a key derivation label of the replication link and not a
  // command.
  const lines = PAGES.flatMap((page) =>
    [
      ...textOf(page).replace(/^```[\s\S]*?^```$/gm, "").matchAll(
        /`bascule\s(?!link \d)([^`#>|&]+)/g,
      ),
    ]
      .map(([, line]) => ({ page, line: line!.replace(/[[\]]/g, "") }))
  );
  assert.ok(lines.length >= 150, `${lines.length} lines`);
  // Prose may leave out what a command requires.
  const isWrong = ({ line }: { line: string }) =>
    ["", " web", " --run true"].every((rest) => mistakeIn(line + rest));
  assert.deepEqual(lines.filter(isWrong), []);
});

Deno.test("the manual's shell blocks have valid syntax, and its deno tasks exist", async () => {
  for (const { page, text } of blocksIn("sh")) {
    const { stderr } = await new Deno.Command("sh", { args: ["-n", "-c", text] }).output();
    assert.equal(new TextDecoder().decode(stderr), "", page);
  }
  const { tasks } = JSON.parse(textOf("deno.json"));
  for (const page of PAGES) {
    for (const [, task] of textOf(page).matchAll(/deno(?:@2)?\stask\s([\w:]+)/g)) {
      assert.ok(task! in tasks, `${page}: ${task}`);
    }
  }
});

const isTable = (value: unknown): value is Record<string, unknown> =>
  typeof value === "object" && !Array.isArray(value);

function merged(base: unknown, part: unknown): unknown {
  if (!isTable(base) || !isTable(part)) return part ?? base;
  const keys = Object.keys({ ...base, ...part });
  return Object.fromEntries(keys.map((key) => [key, merged(base[key], part[key])]));
}

const pairsOf = (table: object): string[] =>
  Object.entries(table).map(([key, value]) => `"${key}" = ${tomlOf(value)}`);

function tomlOf(value: unknown): string {
  if (Array.isArray(value)) return `[${value.map(tomlOf)}]`;
  return isTable(value) ? `{ ${pairsOf(value)} }` : JSON.stringify(value);
}

// Breaks when an example is valid only after the next test has merged it with another example.
Deno.test("every complete configuration in the manual is valid exactly as it is printed", () => {
  // The excerpts of the importer's output are compared with the importer.
  const complete = blocksIn("toml").filter(({ page, text }) =>
    page === "README.md" ||
    page !== "docs/start/migrate.md" && /^\[cluster\]/m.test(text) && /^\[nodes\b/m.test(text)
  );
  const pages = complete.map(({ page }) => page);
  assert.ok(pages.includes("README.md") && pages.includes("docs/reference/configuration.md"));
  for (const { page, text } of complete) {
    const { problems, config } = parseConfig(text, page);
    assert.deepEqual(problems, [], page);
    assert.equal(config!.cluster.deadtime, USUAL_DEADTIME_MS, page);
  }
});

Deno.test("every configuration fragment in the manual is valid within the reference example", () => {
  const read = (text: string) => getStaticTOMLValue(parseTOML(text, { tomlVersion: "1.1" }));
  const example = read(blocksOf("docs/reference/configuration.md")[0]!.text);
  // The examples of snapshots and backups assume that the replicas have stores.
  const stores = blocksOf("docs/backup/backups.md").find(({ text }) => text.includes("store = "))!;
  const withStores = merged(example, read(stores.text));
  // `manual_test.ts` compares the import examples with the importer's output, and `guides_test.ts`
  // checks the configurations of the guides.
  const pieces = blocksIn("toml")
    .filter(({ page }) => page !== "docs/start/migrate.md" && !page.startsWith("docs/guides/"));
  assert.ok(pieces.length >= 5);
  for (const { page, text } of pieces) {
    const needsStores = /\.(backup|offsite|snapshots)\]/.test(text) && !text.includes("store = ");
    const base = needsStores ? withStores : example;
    const { problems } = parseConfig(pairsOf(merged(base, read(text))!).join("\n"), page);
    assert.deepEqual(problems.filter(({ severity }) => severity === "error"), [], page);
  }
});

Deno.test("the sample file has the deadtime that init writes", () => {
  const { config } = parseConfig(textOf("config/bascule.toml"), "bascule.toml");
  assert.equal(config!.cluster.deadtime, USUAL_DEADTIME_MS);
});
