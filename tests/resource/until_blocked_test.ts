import assert from "node:assert/strict";
import { runUntilBlocked } from "../../src/resource/mount/until_blocked.ts";

Deno.test("a search that is slow but not blocked runs to its end", async () => {
  const lines: string[] = [];
  const busy = "end=$((SECONDS + 2)); while ((SECONDS < end)); do :; done; echo done";
  await runUntilBlocked(["bash", "-c", busy], (line) => lines.push(line), 500);
  assert.deepEqual(lines, ["done"]);
});

Deno.test("a search that is blocked is given up", async () => {
  const blocked = runUntilBlocked(["sleep", "300"], () => {}, 100);
  await assert.rejects(blocked, /sleep was blocked for 0.1 s/);
});
