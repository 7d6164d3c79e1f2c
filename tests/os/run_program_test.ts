import assert from "node:assert/strict";
import { runToEnd } from "../../src/os/process/run_program.ts";

Deno.test("a program gets no input, and both of its outputs are collected", async () => {
  const result = await runToEnd(["sh", "-c", "cat; echo $WORD; echo b >&2"], 60_000, { WORD: "a" });
  assert.deepEqual(result, { outcome: "succeeded", stdout: "a\n", stderr: "b\n" });
});

// Breaks when a caller can mistake a program that hangs for one that has given a negative answer.
Deno.test("a failure, a missing program and a timeout have different outcomes", async () => {
  assert.equal((await runToEnd(["false"], 60_000)).outcome, "failed");
  assert.equal((await runToEnd(["/nonexistent/program"], 60_000)).outcome, "missing");
  assert.equal((await runToEnd(["sleep", "60"], 50)).outcome, "timed-out");
});
