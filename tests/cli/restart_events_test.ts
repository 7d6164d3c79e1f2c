import assert from "node:assert/strict";
import { restartOutcomes } from "../../src/admin/restart/events.ts";

function outcomes(running: string[], ...lines: string[]) {
  const events = lines.map((text) => {
    const [rule = "", group] = text.split(" ");
    return { rule, text, ...(group && { group }) };
  });
  return Object.fromEntries(restartOutcomes(running, events));
}

Deno.test("a restart reports the loss of a group that arrived during the dry run", () => {
  // Breaks when the command exits with 0 although the guard has killed a group.
  assert.deepEqual(
    outcomes(["web"], "running mail", "restart-in-place", "adopted web", "guard-ended mail"),
    { web: null, mail: "guard-ended mail" },
  );
});

Deno.test("a restart ignores groups that left before it or arrived after it", () => {
  assert.deepEqual(outcomes(["web"], "stop web", "restart-in-place", "running mail"), {});
});
