/** The masking of configured values in `bascule report`. */
import assert from "node:assert/strict";
import { wrapped } from "../../src/base/wrapped.ts";
import { valueMask } from "../../src/cli/inspect/report_mask.ts";

Deno.test("a value is masked wherever its line is wrapped or shortened", () => {
  for (const value of ["SEKRET horse  battery staple", `pg://${"SEKRET9".repeat(20)}`]) {
    const mask = valueMask([value]);
    for (let margin = 0; margin < 100; margin++) {
      const lines = wrapped(`${"x".repeat(margin)} refused=${value} twice`).join("\n");
      assert.match(mask(lines), /refused=\s*… *\s+twice$/);
    }
    assert.equal(mask(`refused ${value.slice(0, 11)}…`), "refused …");
  }
});

Deno.test("the verbs of scripts and the parts of longer words stay readable", () => {
  const mask = valueMask(["start", "fail"]);
  assert.equal(mask("group-failed: did not start: fail"), "group-failed: did not start: …");
});
