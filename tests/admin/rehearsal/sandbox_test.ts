/** What a program in the sandbox of a rehearsal can reach of the kernel. It writes to no such file. */
import assert from "node:assert/strict";
import { sandboxCommand } from "../../../src/admin/rehearsal/sandbox.ts";
import { destroyCgroup, makeCgroup } from "../../../src/os/process/cgroup.ts";
import { skippedFor, testUnless, whyNot } from "../../needs.ts";
import { besideSystemd, outputOf, whyNotOn } from "../../resource/with_systemd.ts";

const PROBE = [
  'unshare --user true; grep -q " cgroup2 " /proc/mounts; test "$(findmnt -no FSTYPE /)" != overlay',
  "user namespaces, cgroup v2, and a root file system that is not an overlay",
] as const;

/** Prints the writable settings, also after the steps with which systemd prepares `ProtectProc=`. */
const PROGRAM = `list='for name in kernel/core_pattern net/ipv4/ip_nonlocal_bind; do
  [ ! -w /proc/sys/$name ] || echo "$0 $name"; done'
sh -c "$list" plain
unshare --mount sh -c "umount -l /proc/sys; mount -t proc proc /proc; $list" protected
unshare --pid --fork --mount sh -c "mount -t proc proc /proc; $list" private`;
const MACHINE = {
  paths: ["/"],
  interfaces: new Map(),
  settings: new Map(),
  systemd: null,
  label: "",
};

skippedFor(whyNot(["root", "ip", "nsenter"], PROBE))(
  "a new /proc in the sandbox does not make the machine's kernel settings writable",
  async () => {
    // Breaks when the read-only mounts are made inside the user namespace, where they are not locked.
    const cgroup = makeCgroup(`sandbox-${crypto.randomUUID().slice(0, 8)}`).directory;
    const set = await Deno.makeTempDir({ prefix: "bsc-" });
    try {
      const command = sandboxCommand(MACHINE, cgroup, ["sh", "-c", PROGRAM]);
      const args = [
        "60",
        "unshare",
        "--mount",
        "--pid",
        "--kill-child",
        "--mount-proc",
        ...command,
      ];
      const env = { BASCULE_SET: set, BASCULE_VOLUMES: "", BASCULE_ORDER: "" };
      const { stdout, stderr } = await new Deno.Command("timeout", { args, env }).output();
      assert.deepEqual(
        new TextDecoder().decode(stdout).trim().split("\n"),
        ["plain", "protected", "private"].map((way) => `${way} net/ipv4/ip_nonlocal_bind`),
        new TextDecoder().decode(stdout) + new TextDecoder().decode(stderr),
      );
    } finally {
      await destroyCgroup(cgroup);
      await Deno.remove(set, { recursive: true });
    }
  },
);

testUnless(
  whyNotOn("Debian 13") ?? whyNot(["nsenter"], PROBE),
  "the sandbox starts with the mount program of Debian 13",
  async () => {
    const command = sandboxCommand(MACHINE, "/sys/fs/cgroup/sandbox", ["findmnt", "-n", "/sys"]);
    const script = `mkdir /sys/fs/cgroup/sandbox /run/set
      export BASCULE_SET=/run/set BASCULE_VOLUMES= BASCULE_ORDER=
      exec timeout 60 unshare --mount --pid --kill-child --mount-proc "$@"`;
    const { said } = await outputOf(
      await besideSystemd("Debian 13", ["sh", "-ec", script, "sh", ...command]),
    );
    assert.match(said, /sysfs +ro,.*\n.*sysfs +ro,/);
  },
);
