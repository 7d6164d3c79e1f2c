import assert from "node:assert/strict";
import { letOutlive } from "../../src/resource/child.ts";

// Breaks when a start script that ends at once counts as failed, once in some dozen starts.
Deno.test("a child may have ended by the time that it is to outlive the agent", async () => {
  for (let round = 0; round < 200; round++) {
    const child = new Deno.Command("true").spawn();
    for (const end = performance.now() + 3; performance.now() < end;);
    await (round % 2 === 0 ? Deno.stat("/") : new Promise((resolve) => setTimeout(resolve)));
    letOutlive(child);
    const waiting = setInterval(() => {}, 1000);
    assert.equal((await child.status.finally(() => clearInterval(waiting))).code, 0);
  }
});
