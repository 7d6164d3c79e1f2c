import assert from "node:assert/strict";
import { compareBallots } from "../../src/protocol/ballot.ts";

// Breaks when the order depends on the locale, so that two nodes could disagree about it.
Deno.test("ballots are ordered by number, then by node name, then by incarnation", () => {
  const ascending = [
    { n: 2, node: "z", incarnation: 9 },
    { n: 10, node: "B", incarnation: 9 },
    { n: 10, node: "a", incarnation: 2 },
    { n: 10, node: "a", incarnation: 10 },
  ];
  for (const [i, a] of ascending.entries()) {
    for (const [j, b] of ascending.entries()) {
      assert.equal(Math.sign(compareBallots(a, b)), Math.sign(i - j));
    }
  }
});
