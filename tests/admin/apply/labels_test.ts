/** The SELinux labels of a new file system. The kernel has no policy here, so restorecon is a stand-in. */
import assert from "node:assert/strict";
import { edited } from "../../config/sample.ts";
import { sh, testWhere } from "../../shell.ts";

const FORMAT = `import { makeFileSystem } from "${
  import.meta.resolve("../../../src/admin/apply/host/file_system.ts")
}";
import { configOf } from "${import.meta.resolve("../../config/sample.ts")}";
const config = configOf(Deno.readTextFileSync("bascule.toml"));
await makeFileSystem(config, config.volumes[0], "disk", 0);`;

testWhere(
  "which root mkfs.ext4 debugfs; losetup -f",
  "a new file system is labelled at its future path, unless SELinux is disabled",
  async (dir) => {
    const mount = `{ kind = "mount", path = "${dir}/www", device = "/dev/nbd0", type = "ext4" }`;
    const text = edited(
      ['size = "20GiB"', 'size = "8MiB"\ndevice = "/dev/nbd0"'],
      ['"volume:logs",', `"volume:logs", ${mount},`],
    );
    Deno.writeTextFileSync(`${dir}/bascule.toml`, text);
    Deno.writeTextFileSync(`${dir}/format.ts`, FORMAT);
    Deno.writeTextFileSync(`${dir}/restorecon`, '#!/bin/sh\necho "$@" >"$2/label"', {
      mode: 0o755,
    });
    const labelAfter = async (setUp: string) => {
      const format =
        `${Deno.execPath()} run -A -c ${import.meta.dirname}/../../../deno.json format.ts`;
      await sh(dir, "rm -f disk; truncate -s 8M disk");
      await sh(
        dir,
        `PATH=${dir}:$PATH unshare -m sh -ec 'mount -t tmpfs none /sys/fs; ${setUp}; ${format}'`,
      );
      return await sh(dir, "debugfs -R 'cat /label' disk");
    };
    assert.equal(await labelAfter(":"), "");
    const selinux = (enforce: number, context: string) =>
      `mkdir -p /sys/fs/selinux/initial_contexts; echo ${enforce} >/sys/fs/selinux/enforce
      echo ${context} >/sys/fs/selinux/initial_contexts/kernel`;
    // Breaks when a kernel without a policy counts as permissive. Such a machine has no restorecon.
    assert.equal(await labelAfter(selinux(0, "kernel")), "");
    for (const enforce of [0, 1]) {
      const withPolicy = selinux(enforce, "system_u:system_r:kernel_t:s0");
      assert.equal(await labelAfter(withPolicy), `-R ${dir}/www\n`);
    }
    assert.deepEqual([...Deno.readDirSync(`${dir}/www`)], []);
  },
);
