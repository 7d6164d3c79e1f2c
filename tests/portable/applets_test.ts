/** The agent's calls of other programs, with BusyBox's versions of them. */
import assert from "node:assert/strict";
import { identifiersIn, refersTo } from "../../src/admin/host_checks/fstab.ts";
import { probedType } from "../../src/resource/mount/file_systems.ts";
import { must } from "../e2e/network.ts";
import { deviceTest } from "../resource/loop_device.ts";
import { SCENARIOS } from "./applet_scenarios.ts";
import { compileProbe } from "./compiled_probe.ts";
import { addBusyBox, BUSYBOX } from "./root.ts";

// Breaks when a call uses an option that only GNU or util-linux has.
await deviceTest("ext4", "mounts, modules and shutdowns work with BusyBox", async (loop) => {
  const { device, path, directory } = loop;
  const probe = await compileProbe(directory);
  await addBusyBox(directory);
  const apart = [
    "unshare",
    "--pid",
    "--kill-child",
    "--mount-proc",
    "env",
    `PATH=${directory}/bin`,
  ];
  for (const name of Object.keys(SCENARIOS)) {
    assert.equal(await must([...apart, probe, "busybox", name, device, path]), "passed\n");
  }
}, ["cc", BUSYBOX, "/dev/fuse"]);

// Breaks when a file system is mounted unchecked, or an fstab entry for a backing disk is missed.
Deno.test("the output of BusyBox's blkid is understood", () => {
  const line = '/dev/sdb: LABEL="my data" UUID="11a2" TYPE="ext4"';
  assert.deepEqual([line, "xfs", ""].map(probedType), ["ext4", "xfs", ""]);
  assert.equal(probedType('/dev/sdb: UUID="11a2"'), "an unknown file system");
  const refers = (source: string) => refersTo(source, "/dev/sdb", identifiersIn(`${line}\n`));
  assert.deepEqual(["UUID=11a2", "LABEL=my data", "UUID=11"].map(refers), [true, true, false]);
});
