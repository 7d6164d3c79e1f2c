/** The quick start has the form that the lab's installation trial needs. */
import assert from "node:assert/strict";
import { quickStartSteps } from "./quick_start.ts";

Deno.test("each step of the quick start names its nodes and has one command", () => {
  const steps = quickStartSteps();
  assert.deepEqual(
    new Set(steps.map(({ nodes }) => nodes)),
    new Set(["node1"]),
  );
  assert.deepEqual(steps.filter(({ command }) => command.includes("\n")), []);
  assert.match(steps[0]!.command, /^apt install /);
  assert.equal(steps.at(-1)!.command, "bascule status");
});
