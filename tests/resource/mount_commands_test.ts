import assert from "node:assert/strict";
import { inAgentDomain } from "../../src/resource/mount/commands.ts";

const CONTEXT = "system_u:system_r:initrc_t:s0";

const system = (enforce: string) => (path: string) =>
  ({ "/sys/fs/selinux/enforce": enforce, "/proc/self/attr/current": `${CONTEXT}\0` })[path] ?? "";

Deno.test("an enforced SELinux policy does not move the programs of a mount to other domains", async () => {
  const command = await inAgentDomain(["sh", "-c", ":"], system("1"));
  assert.deepEqual(command, ["runcon", CONTEXT, "sh", "-c", ":"]);
  assert.deepEqual(await inAgentDomain(["sh"], system("0")), ["sh"]);
});

// Breaks when the exit code of runcon is taken for the verdict of a checker that is not installed.
Deno.test("a missing program is started directly under SELinux", async () => {
  assert.deepEqual(await inAgentDomain(["fsck.absent"], system("1")), ["fsck.absent"]);
});
