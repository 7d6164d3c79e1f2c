import assert from "node:assert/strict";
import { readKernelFile } from "../../src/os/process/kernel_file.ts";
import { closeQuietly, cString, libc } from "../../src/os/libc.ts";

// Breaks when stopping a resource fails because a process exits during a scan of /proc.
Deno.test("a process that exits while its /proc file is open counts as missing", async () => {
  const child = new Deno.Command("sleep", { args: ["60"] }).spawn();
  const fd = libc.open(cString(`/proc/${child.pid}/stat`), 0, 0);
  child.kill("SIGKILL");
  await child.status;
  try {
    assert.throws(() => Deno.readTextFileSync(`/proc/self/fd/${fd}`), /No such process/);
    assert.equal(readKernelFile(`/proc/self/fd/${fd}`), undefined);
  } finally {
    closeQuietly(fd);
  }
});
