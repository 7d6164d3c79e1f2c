import assert from "node:assert/strict";
import { hasCode } from "../../src/os/process/process.ts";

// Breaks when stopping a resource fails because a process exits during a scan of /proc.
Deno.test("hasCode recognizes ESRCH when a process exits while its /proc file is open", async () => {
  const child = new Deno.Command("sleep", { args: ["60"] }).spawn();
  using stat = Deno.openSync(`/proc/${child.pid}/stat`);
  child.kill("SIGKILL");
  await child.status;
  assert.throws(() => stat.readSync(new Uint8Array(100)), (error) => hasCode(error, "ESRCH"));
});
