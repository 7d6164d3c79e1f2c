/** The guard's search of /proc, on a machine without cgroups. */
import assert from "node:assert/strict";
import { inNamespaces, PRIVILEGE } from "../os/in_namespaces.ts";
import { testWhere } from "../shell.ts";
import { installLauncher } from "./guarded_group.ts";

/** Lets the lease of a daemon expire, and waits until the guard has stopped that daemon. */
function freezing(beforeStart: string, afterStart: string): string {
  return `import { GuardedGroup } from "${import.meta.resolve("./guarded_group.ts")}";
    import { eventually, numberIn, sh, TIMES } from "${import.meta.resolve("./fixtures.ts")}";
    import { parentOf, statOf } from "${import.meta.resolve("../../src/os/process/process.ts")}";
    const command = sh("(setsid sleep 60 & echo $! >new); mv new pid; exec sleep 60");
    const resource = { kind: "process", id: "process:app", ...TIMES, command, environment: {} };
    const group = new GuardedGroup(Deno.cwd(), [resource]);
    group.lease(true);
    await group.guard.admit(new AbortController().signal);
    const { success } = new Deno.Command("sh", { args: ["-ec", "${beforeStart}"] }).outputSync();
    await group.start();
    const pid = await numberIn("pid");
    ${afterStart}
    group.lease(false);
    await eventually("the daemon is stopped", () => statOf(pid).state === "T");
    console.log(JSON.stringify(success));
    Deno.exit();`;
}

const CASES = {
  // Breaks when the service keeps running beside its copy on the node that takes over.
  "although the environment of another process hangs": freezing(
    "sleep 60 >/dev/null 2>&1 & mkfifo fifo; mount --bind fifo /proc/$!/environ",
    "",
  ),
  "by its mark after its reaper was killed": freezing(
    "true",
    `const reaper = parentOf(pid);
    Deno.kill(reaper, "SIGKILL");
    await eventually("it is an orphan", () => parentOf(pid) !== reaper);`,
  ),
};

for (const [how, program] of Object.entries(CASES)) {
  testWhere(`which mkfifo cc; ${PRIVILEGE}`, `the guard freezes a daemon ${how}`, async (dir) => {
    await installLauncher(dir);
    assert.equal(await inNamespaces(dir, "mount -t tmpfs -o ro none /sys/fs", program), true);
  });
}
