/** The command reference is generated from the help. `BASCULE_REWRITE=1` regenerates the page. */
import assert from "node:assert/strict";
import { commandEntries } from "../../tools/package/command_reference.ts";
import { commandsPage } from "../../tools/package/commands_page.ts";

const PAGE = new URL("../../docs/reference/commands.md", import.meta.url);

Deno.test("the command reference matches the help", () => {
  if (Deno.env.get("BASCULE_REWRITE") === "1") Deno.writeTextFileSync(PAGE, commandsPage());
  assert.equal(
    Deno.readTextFileSync(PAGE),
    commandsPage(),
    "the page is out of date; run BASCULE_REWRITE=1 deno task test tests/docs/commands_test.ts",
  );
});

Deno.test("every command, argument and option has a description", () => {
  const missing = commandEntries().flatMap(({ name, brief, options }) =>
    [["", brief], ...options].filter(([, text]) => /^(Default: .*)?$/.test(text))
      .map(([term]) => `${name} ${term}`)
  );
  assert.deepEqual(missing, []);
});
