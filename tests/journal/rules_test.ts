/** The manual's page of messages and the program's rules are one. `BASCULE_REWRITE=1` writes the page anew. */

import assert from "node:assert/strict";
import { messagesPage } from "../../src/journal/page.ts";
import { RULES } from "../../src/journal/rules.ts";
import { filesUnder, textOf } from "../../tools/source_tree.ts";

const PAGE = new URL("../../docs/reference/events.md", import.meta.url);

Deno.test("the page of messages says what the program says", () => {
  if (Deno.env.get("BASCULE_REWRITE") === "1") Deno.writeTextFileSync(PAGE, messagesPage());
  assert.equal(Deno.readTextFileSync(PAGE), messagesPage(), "BASCULE_REWRITE=1 writes it anew");
});

Deno.test("no rule is explained that nothing writes", () => {
  // Nobody can write another one: the compiler sees to that.
  const sources = filesUnder().filter((path) => /^src\/(?!journal\/).*\.ts$/.test(path));
  const code = sources.map(textOf).join("");
  const unused = [...RULES.keys()].filter((rule) =>
    !code.includes(`"${rule}"`) && !/^(suspend|resume)-failed$/.test(rule)
  );
  assert.deepEqual(unused, []);
});

Deno.test("every explanation is a sentence, and what needs somebody says what to do", () => {
  for (const [rule, { urgency, means, mend }] of RULES) {
    assert.match(means, /^[A-Z].*\.$/s, rule);
    assert.equal(mend === undefined, urgency === "none", rule);
    if (mend !== undefined) assert.match(mend, /^[A-Z`].*\.$/s, rule);
  }
});
