/** Resuming a guest while the libvirt daemon restarts, with a script in the place of `virsh`. */
import assert from "node:assert/strict";
import { identityOf } from "../../../src/os/process/process.ts";
import { ensureRunning } from "../../../src/resource/vm/domain.ts";

/** The daemon is down at first. It then resumes the guest, but the answer is lost. */
const VIRSH = `#!/bin/sh
echo $4 >>$0.log
case $(wc -l <$0.log) in 2) echo paused ;; 4) echo running ;; *) exit 1 ;; esac`;

Deno.test("vm: a resume is repeated until the guest runs, and only for the same process", async () => {
  const [directory, path] = [await Deno.makeTempDir(), Deno.env.get("PATH")!];
  const qemu = identityOf(Deno.pid)!;
  try {
    Deno.writeTextFileSync(`${directory}/virsh`, VIRSH, { mode: 0o755 });
    Deno.env.set("PATH", `${directory}:${path}`);
    await ensureRunning("guest", qemu, undefined);
    await assert.rejects(
      ensureRunning("guest", { ...qemu, bootId: "earlier" }, undefined),
      /has exited/,
    );
    assert.equal(
      Deno.readTextFileSync(`${directory}/virsh.log`),
      "domstate\ndomstate\nresume\ndomstate\n",
    );
  } finally {
    Deno.env.set("PATH", path);
    await Deno.remove(directory, { recursive: true });
  }
});
