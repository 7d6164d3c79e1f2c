/** Which children stay in the agent's SELinux domain. The lab tests the effect under a real policy. */
import assert from "node:assert/strict";
import { commandUnderPolicy } from "../../src/resource/process/own_tools.ts";

const CONTEXT = "system_u:system_r:initrc_t:s0";

function commandOf(command: string[], type: string, more = {}, enforce = "1") {
  const files: Record<string, string> = {
    "/sys/fs/selinux/enforce": enforce,
    "/proc/self/attr/current": `${CONTEXT}\0`,
  };
  return commandUnderPolicy(
    { command, environment: {}, ...more },
    (path) => files[path] ?? "",
    () => Promise.resolve(`system_u:object_r:${type}:s0`),
  );
}

Deno.test("the tools for mounts and file systems stay in the agent's domain", async () => {
  for (const type of ["mount_exec_t", "fsadm_exec_t"]) {
    const [program, ...args] = await commandOf(["echo", "a  b", "$0"], type);
    assert.match(args.join(" "), new RegExp(`printf %s ${CONTEXT} >/proc/self/attr/exec`));
    // This kernel may refuse the context, as a policy may. The program must run nevertheless.
    const { stdout, stderr } = await new Deno.Command(program!, { args }).output();
    assert.deepEqual([new TextDecoder().decode(stdout), stderr.length], ["a  b $0\n", 0]);
  }
  assert.equal((await commandOf(["/bin/echo"], "fsadm_exec_t"))[0], "/bin/sh");
  assert.deepEqual(await commandOf(["echo"], "mount_exec_t", {}, "0"), ["echo"]);
});

Deno.test("services and scripts make the transitions of the policy", async () => {
  for (const type of ["httpd_exec_t", "initrc_exec_t", "podman_exec_t", "automount_exec_t"]) {
    assert.deepEqual(await commandOf(["echo"], type), ["echo"]);
  }
  for (const more of [{ enclosure: {} }, { user: "nobody" }]) {
    assert.deepEqual(await commandOf(["echo"], "mount_exec_t", more), ["echo"]);
  }
});

// Breaks when the exit code of the shell is taken for the verdict of a checker that is not installed.
Deno.test("a missing program is started directly under SELinux", async () => {
  assert.deepEqual(await commandOf(["fsck.absent"], "fsadm_exec_t"), ["fsck.absent"]);
});
