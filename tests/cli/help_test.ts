/** The help, its examples, and the messages for wrong command lines. */
import assert from "node:assert/strict";
import { EXAMPLES } from "../../src/cli/help/examples.ts";
import { helpPage, usageLine } from "../../src/cli/help/pages.ts";
import { COMMON_COMMANDS, TASKS } from "../../src/cli/help/tasks.ts";
import { findError } from "../../src/cli/help/usage_errors.ts";
import { interpret, type Reply } from "../../src/cli/usage.ts";
import { commandEntries } from "../../tools/package/command_reference.ts";

const ENTRIES = commandEntries();
const THEN = 'and run "BASCULE_REWRITE=1 deno task test tests/docs/commands_test.ts"';

const wordsOf = (line: string) => line.replace(/ > .*/, "").match(/"[^"]*"|\S+/g) ?? [];

async function replyTo(line: string): Promise<Reply> {
  const result = await interpret(wordsOf(line), 100);
  return typeof result === "function" ? { text: "runs", isError: false } : result;
}

Deno.test("the help lists every command under one task", () => {
  const names = ENTRIES.map(({ name }) => name).filter((name) => !name.includes(" "));
  const listed = Object.values(TASKS).flat();
  for (const name of names) {
    assert.ok(listed.includes(name), `add "${name}" to a task in src/cli/help/tasks.ts, ${THEN}`);
  }
  assert.deepEqual(listed.sort(), names.sort());
});

// Breaks when the overview or the completion shows a stale copy of the briefs.
Deno.test("the generated list of briefs is current", () => {
  const file = new URL("../../src/cli/help/briefs.json", import.meta.url);
  const briefs = ENTRIES.filter(({ name }) => !/ |^(help|completions)$/.test(name))
    .map(({ name, brief }) => [name, brief]);
  const expected = `${JSON.stringify(Object.fromEntries(briefs), null, 2)}\n`;
  if (Deno.env.get("BASCULE_REWRITE") === "1") Deno.writeTextFileSync(file, expected);
  const advice = 'run "BASCULE_REWRITE=1 deno task test tests/cli/help_test.ts"';
  assert.equal(Deno.readTextFileSync(file), expected, advice);
});

// Breaks when a further command, or a longer first sentence, pushes the start off the screen.
Deno.test("the first help fits one screen, and help --all lists every command", async () => {
  const listed = (text: string) => text.match(/(?<=^ {2})[a-z][a-z-]*(?= {2})/gm);
  const { text } = await interpret(["--help"], 80) as Reply;
  const lines = text.split("\n");
  assert.ok(lines.length < 24, text);
  assert.deepEqual(lines.filter(({ length }) => length > 80), []);
  assert.deepEqual(listed(text), COMMON_COMMANDS);
  assert.match(text, /"bascule help --all"/);
  for (const line of ["help --all", "--help --all", "-c file help --all"]) {
    const all = await replyTo(line);
    assert.deepEqual(listed(all.text), Object.values(TASKS).flat(), line);
    assert.match(all.text, /\nGlobal options:\n {2}-c, --config FILE/);
    assert.equal(all.isError, false);
  }
});

Deno.test("every command has an example, and every example is valid", async () => {
  for (const entry of ENTRIES.filter(({ members }) => members.length === 0)) {
    const { name, examples, terms } = entry;
    assert.ok(examples.length > 0, `add a line "${name} …" to src/cli/help/examples.ts, ${THEN}`);
    // Breaks when the explanation of errors reads a command line differently from the parser.
    for (const example of terms.length > 0 ? examples : []) {
      const rest = wordsOf(example.slice(`bascule ${name}`.length));
      assert.equal(findError({ entry, rest }), undefined);
    }
  }
  for (const example of EXAMPLES) {
    const { text, isError } = await replyTo(example);
    assert.ok(!isError, `correct "${example}" in src/cli/help/examples.ts:\n${text}`);
  }
});

Deno.test("every page of the help fits a terminal of 80 columns", () => {
  const lines = ENTRIES.flatMap((entry) => helpPage(entry, 80).split("\n"));
  assert.deepEqual(lines.filter(({ length }) => length > 80), []);
  assert.equal(
    usageLine(ENTRIES.find(({ name }) => name === "backup prune")!),
    "Usage: bascule backup prune [OPTION...] --keep COUNT VOLUME",
  );
});

Deno.test("all ways to ask for help give the same page, and none runs the command", async () => {
  const page = await replyTo("backup restore --help");
  assert.match(page.text, /\nExamples?:\n {2}bascule backup restore data /);
  for (
    const line of [
      "help backup restore",
      "backup help restore",
      "-h -c status backup --node=a restore",
      "backup restore data 1 --yes --help",
      "backup restore data 1 --to --help",
    ]
  ) assert.deepEqual(await replyTo(line), { ...page, isError: false }, line);
  for (const line of ["stop help", "-c help status", "volume fsck data -- fsck --help --version"]) {
    assert.equal((await replyTo(line)).text, "runs", line);
  }
});

Deno.test("a family without a command lists its commands, and fails", async () => {
  const { text } = await replyTo("config --help");
  assert.match(text, /\nUsage: bascule config COMMAND\n\nCommands:\n {2}key /);
  assert.doesNotMatch(text, /session/);
  assert.deepEqual(await replyTo("config -c file"), { text, isError: true });
});

Deno.test("a usage error concerns only the command that was named", async () => {
  const cases = {
    "chek": 'bascule: there is no command "chek". Did you mean "bascule check"?',
    "restore": 'bascule: there is no command "restore". Did you mean "bascule backup restore"?',
    "failover web": 'bascule: there is no command "failover". Did you mean "bascule move"?',
    "help nothing": 'bascule: there is no command "nothing".',
    "config status": 'bascule config: there is no command "status".',
    "backup lst -h":
      'bascule backup: there is no command "lst". Did you mean "bascule backup list"?',
    "config push --yes": "bascule config push: there is no option --yes.",
    "status --jsn": 'bascule status: there is no option --jsn. Did you mean "--json"?',
    "apply -y": 'bascule apply: there is no option -y. Did you mean "--yes"?',
    "demo --rol": "bascule demo: there is no option --rol.",
    "--json status":
      "bascule: --json is not a global option. Write the options of a command after its name.",
    "-c": "bascule: -c requires FILE.",
    "check -c": "bascule check: -c requires FILE.",
    "status --json=1": "bascule status: --json takes no value.",
    "status --json --json": "bascule status: --json may be given only once.",
    "-c move stop a b": 'bascule stop: unexpected argument "b".',
    "backup restore --to x": "bascule backup restore: VOLUME and ID are missing.",
    "update": "bascule update: --run COMMAND is missing.",
    "events --last x": 'bascule events: --last: Expected a valid integer, but got "x".',
    "completions csh": "bascule completions: SHELL must be one of bash, zsh, fish, nu, pwsh.",
  };
  for (const [line, expected] of Object.entries(cases)) {
    const { text, isError } = await replyTo(line);
    const [command] = expected.split(":");
    assert.deepEqual([text.split("\n")[0], isError], [expected, true]);
    const help = command === "bascule" ? "help --all" : "--help";
    assert.match(text, new RegExp(`\nUsage: ${command} .*\nSee "${command} ${help}"\\.$`, "s"));
  }
});
