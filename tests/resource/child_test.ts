import assert from "node:assert/strict";
import { letOutlive } from "../../src/resource/process/child.ts";

/** A fake child whose `unref` throws. A real one does that only occasionally, on a busy machine. */
function childThatThrows(error: Error): Deno.ChildProcess {
  const unref = () => {
    throw error;
  };
  return { unref } as unknown as Deno.ChildProcess;
}

// Breaks when a start script that exits immediately is treated as failed.
Deno.test("letOutlive tolerates a child that has already exited", () => {
  letOutlive(childThatThrows(new Deno.errors.BadResource()));
  assert.throws(() => letOutlive(childThatThrows(new TypeError())), TypeError);
});
