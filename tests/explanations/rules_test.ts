/** The event reference matches the rules. `BASCULE_REWRITE=1` regenerates the page. */

import assert from "node:assert/strict";
import { messagesPage } from "../../tools/events_page.ts";
import { RULES } from "../../src/explanations/rules.ts";
import { filesUnder, textOf } from "../../tools/source_tree.ts";

const PAGE = new URL("../../docs/reference/events.md", import.meta.url);

Deno.test("the event reference matches the rules", () => {
  if (Deno.env.get("BASCULE_REWRITE") === "1") Deno.writeTextFileSync(PAGE, messagesPage());
  assert.equal(Deno.readTextFileSync(PAGE), messagesPage(), "BASCULE_REWRITE=1 regenerates it");
});

Deno.test("every explained rule is used in the sources", () => {
  // The compiler already rejects rules that are not explained.
  const sources = filesUnder().filter((path) => /^src\/(?!explanations\/).*\.ts$/.test(path));
  const code = sources.map(textOf).join("");
  const unused = [...RULES.keys()].filter((rule) =>
    !code.includes(`"${rule}"`) && !/^(suspend|resume)-failed$/.test(rule)
  );
  assert.deepEqual(unused, []);
});

Deno.test("every explanation is a sentence, and every urgent rule has a remedy", () => {
  for (const [rule, { urgency, means, remedy }] of RULES) {
    assert.match(means, /^[A-Z].*\.$/s, rule);
    assert.equal(remedy === undefined, urgency === "none", rule);
    if (remedy !== undefined) assert.match(remedy, /^[A-Z`].*\.$/s, rule);
  }
});
