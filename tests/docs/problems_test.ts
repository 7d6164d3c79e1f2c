/** The problem reference is generated from the codes. `BASCULE_REWRITE=1` regenerates the page. */
import assert from "node:assert/strict";
import { problemsPage } from "../../tools/problems_page.ts";

const PAGE = new URL("../../docs/reference/problems.md", import.meta.url);

Deno.test("the problem reference matches the table of codes", () => {
  if (Deno.env.get("BASCULE_REWRITE") === "1") Deno.writeTextFileSync(PAGE, problemsPage());
  assert.equal(Deno.readTextFileSync(PAGE), problemsPage(), "BASCULE_REWRITE=1 regenerates it");
});
