/** Tests mounts whose device is named by a link that vanishes, or that begins to lead to a clone. */
import assert from "node:assert/strict";
import type { MountResource } from "../../src/config/types.ts";
import { mountTable } from "../../src/os/disk/mount_table.ts";
import { MountKind } from "../../src/resource/mount/mount.ts";
import { must, run } from "../e2e/network.ts";
import { never, testContext, TIMES } from "./fixtures.ts";
import { deviceTest, type LoopDevice } from "./loop_device.ts";

/** A link to the disk, a second disk, and agent processes that share a runtime directory. */
async function linked({ device, path, directory }: LoopDevice) {
  const [link, runtimeDir, elsewhere] = ["by-label", "run", "other"].map((it) =>
    `${directory}/${it}`
  ) as [string, string, string];
  await Deno.symlink(device, link);
  for (const each of [runtimeDir, elsewhere]) await Deno.mkdir(each);
  await must(["mkfs.ext4", "-q", `${directory}/clone`, "16M"]);
  const clone = (await must(["losetup", "--find", "--show", `${directory}/clone`])).trim();
  const config: MountResource = { kind: "mount", id: "mount:/srv", ...TIMES, path, device: link };
  const context = testContext({ runtimeDir, requiresFence: () => true });
  return {
    ...{ clone, elsewhere, runtimeDir, log: context.lines },
    agent: () => new MountKind(config, context),
    async point(target: string | null) {
      await must(target === null ? ["rm", link] : ["ln", "-sfn", target, link]);
    },
    sourceOn: async (place = path) => (await mountTable()).find((it) => it.path === place)?.source,
    async [Symbol.asyncDispose]() {
      await run(["umount", "--lazy", elsewhere]);
      await must(["losetup", "--detach", clone]);
    },
  };
}

const CLEAN = { clean: true };

await deviceTest("ext4", "a mount follows its device when the name changes", async (loop) => {
  await using site = await linked(loop);
  // The clone is in use by an administrator, which is no concern of the group.
  await must(["mount", site.clone, site.elsewhere]);
  for (const target of [null, site.clone]) {
    for (const successor of ["none", "adopts", "adopts without a record", "sweeps"]) {
      let kind = site.agent();
      await site.point(loop.device);
      await kind.start(never());
      await site.point(target);
      if (successor === "adopts without a record") {
        await must(["find", site.runtimeDir, "-type", "f", "-delete"]);
      }
      if (successor !== "none") kind = site.agent();
      if (successor.startsWith("adopts")) kind.inherit();
      const label = `${target}, ${successor}`;
      if (successor === "sweeps") assert.equal((await kind.leftover()).state, "running", label);
      else {
        assert.deepEqual(await kind.monitor(never()), { state: "running" }, label);
        await kind.start(never());
        assert.match(site.log.splice(0).join(), /by-label no longer leads to \/dev\/loop/, label);
      }
      assert.deepEqual(await kind.stop(never(), false), CLEAN, label);
      assert.equal(await site.sourceOn(), undefined, label);
      assert.equal(await site.sourceOn(site.elsewhere), site.clone, label);
    }
  }
});

await deviceTest(
  "ext4",
  "a device without a name is not released while it is held",
  async (loop) => {
    await using site = await linked(loop);
    await site.agent().start(never());
    {
      using _held = await Deno.create(`${loop.path}/held`);
      await must(["umount", "--lazy", loop.path]);
      for (const target of [null, site.clone]) {
        await site.point(target);
        const kind = site.agent();
        assert.equal((await kind.leftover()).state, "stopped");
        await assert.rejects(kind.start(never()), target ? /loop\d+ is still in use/ : /not exist/);
        assert.deepEqual(await kind.stop(never(), false), { clean: false });
        assert.match((await kind.whyStillWriting())!, new RegExp(`${loop.device} is still in use`));
      }
    }
    const kind = site.agent();
    await kind.start(never());
    assert.equal(await site.sourceOn(), site.clone);
    assert.deepEqual(await kind.stop(never(), false), CLEAN);
  },
);

await deviceTest(
  "ext4",
  "a forced stop finds the users of a device without a name",
  async (loop) => {
    await using site = await linked(loop);
    const kind = site.agent();
    await kind.start(never());
    await using user = new Deno.Command("sleep", { args: ["60"], cwd: loop.path }).spawn();
    await site.point(site.clone);
    await must(["mount", site.clone, site.elsewhere]);
    await using bystander = new Deno.Command("sleep", { args: ["60"], cwd: site.elsewhere })
      .spawn();
    assert.deepEqual(await kind.stop(never(), true), CLEAN);
    assert.equal((await user.status).signal, "SIGTERM");
    bystander.kill("SIGINT");
    assert.equal((await bystander.status).signal, "SIGINT");
  },
);

await deviceTest(
  "ext4",
  "another disk on the mount point is neither ours nor gone",
  async (loop) => {
    await using site = await linked(loop);
    const replace = async (by: string) => {
      await must(["umount", loop.path]);
      await must(["mount", by, loop.path]);
    };
    await site.agent().start(never());
    await replace(site.clone);
    const successor = site.agent();
    successor.inherit();
    assert.equal((await successor.monitor(never())).state, "failed");
    assert.deepEqual(await successor.stop(never(), false), CLEAN);
    assert.equal(await site.sourceOn(), site.clone);

    // Without a record and a name, nothing shows that it is not the shared disk.
    await site.point(null);
    assert.deepEqual(await site.agent().stop(never(), false), { clean: false });
    assert.equal(await site.sourceOn(), site.clone);
    await must(["umount", loop.path]);

    // An administrator moves the name to a new disk, and mounts that disk in maintenance mode.
    for (const isChecked of [false, true]) {
      const kind = site.agent();
      await site.point(loop.device);
      await kind.start(never());
      await site.point(site.clone);
      await replace(site.clone);
      if (isChecked) assert.equal((await kind.monitor(never())).state, "running");
      assert.deepEqual(await kind.stop(never(), false), CLEAN);
      assert.equal(await site.sourceOn(), undefined);
    }
  },
);

await deviceTest(
  "ext4",
  "a record does not apply to the next disk with its number",
  async (loop) => {
    await using site = await linked(loop);
    await site.agent().start(never());
    await must(["umount", loop.path]);
    // Other tests would take a detached loop device, so the record is made older instead.
    const [file] = (await must(["find", site.runtimeDir, "-name", "disk.*"])).split("\n");
    const record = JSON.parse(await Deno.readTextFile(file!));
    record.started.generation = "earlier";
    await Deno.writeTextFile(file!, JSON.stringify(record));
    await must(["mount", loop.device, site.elsewhere]);
    await site.point(site.clone);
    const kind = site.agent();
    await kind.start(never());
    assert.deepEqual(await kind.stop(never(), true), CLEAN);
    assert.equal(await site.sourceOn(site.elsewhere), loop.device);
  },
);

await deviceTest(
  "ext4",
  "a stop ends both the recorded disk and the one that has replaced it",
  async (loop) => {
    await using site = await linked(loop);
    for (const successor of ["none", "sweeps", "adopts"]) {
      let kind = site.agent();
      await site.point(loop.device);
      await kind.start(never());
      // An administrator, or an older version, replaces the disk. The old one is still in use.
      await must(["umount", loop.path]);
      await must(["mount", loop.device, site.elsewhere]);
      await site.point(site.clone);
      await must(["mount", site.clone, loop.path]);
      if (successor !== "none") kind = site.agent();
      if (successor === "sweeps") assert.equal((await kind.leftover()).state, "running");
      if (successor === "adopts") {
        kind.inherit();
        assert.equal((await kind.monitor(never())).state, "running");
      }
      assert.deepEqual(await kind.stop(never(), false), CLEAN, successor);
      assert.equal(await site.sourceOn(), undefined, successor);
      const left = successor === "adopts" ? loop.device : undefined;
      assert.equal(await site.sourceOn(site.elsewhere), left, successor);
    }
  },
);

await deviceTest("btrfs", "a btrfs is followed to the disk that replaces its own", async (loop) => {
  await using site = await linked(loop);
  await must(["truncate", "--size=400M", `${loop.directory}/clone`]);
  await must(["losetup", "--set-capacity", site.clone]);
  const kind = site.agent();
  await kind.start(never());
  await must(["btrfs", "replace", "start", "-Bf", loop.device, site.clone, loop.path]);
  await site.point(site.clone);
  // The old disk has a new use.
  await must(["mkfs.ext4", "-qF", loop.device]);
  await must(["mount", loop.device, site.elsewhere]);
  assert.deepEqual(await kind.stop(never(), false), CLEAN);
  assert.deepEqual([await site.sourceOn(), await site.sourceOn(site.elsewhere)], [
    undefined,
    loop.device,
  ]);
}, ["btrfs"]);
