import assert from "node:assert/strict";
import { letOutlive } from "../../src/resource/process/child.ts";

/** The runtime's own does so on a busy machine only, once in some dozen times. */
function childThatThrows(error: Error): Deno.ChildProcess {
  const unref = () => {
    throw error;
  };
  return { unref } as unknown as Deno.ChildProcess;
}

// Breaks when a start script that ends at once counts as failed.
Deno.test("a child may have ended by the time that it is to outlive the agent", () => {
  letOutlive(childThatThrows(new Deno.errors.BadResource()));
  assert.throws(() => letOutlive(childThatThrows(new TypeError())), TypeError);
});
