/** The reference of the state directory is generated. `BASCULE_REWRITE=1` regenerates the page. */
import assert from "node:assert/strict";
import { statePage } from "../../tools/state_page.ts";

const PAGE = new URL("../../docs/reference/state-directory.md", import.meta.url);

Deno.test("the reference of the state directory matches the table of entries", () => {
  if (Deno.env.get("BASCULE_REWRITE") === "1") Deno.writeTextFileSync(PAGE, statePage());
  assert.equal(Deno.readTextFileSync(PAGE), statePage(), "BASCULE_REWRITE=1 regenerates it");
});
