import assert from "node:assert/strict";
import { hasCode } from "../../src/os/process/process.ts";

// Breaks when a process that ends while /proc is looked through makes a stop fail.
Deno.test("a process that ends between open and read is known to be gone", async () => {
  const child = new Deno.Command("sleep", { args: ["60"] }).spawn();
  using stat = Deno.openSync(`/proc/${child.pid}/stat`);
  child.kill("SIGKILL");
  await child.status;
  assert.throws(() => stat.readSync(new Uint8Array(100)), (error) => hasCode(error, "ESRCH"));
});
