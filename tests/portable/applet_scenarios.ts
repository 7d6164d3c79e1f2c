/**
 * Scenarios that run in the compiled probe, with only BusyBox on the PATH and in their own mount and
 * PID namespaces. Each receives a device with ext4, and a mount point.
 */
import assert from "node:assert/strict";
import { afterShutdown } from "../../src/agent/after_shutdown.ts";
import type { MountResource } from "../../src/config/types.ts";
import { whyNoNbdModule } from "../../src/resource/host/nbd_module.ts";
import { FuseFile } from "../../src/os/device/fuse_file.ts";
import { isClaimed } from "../../src/os/disk/claimed.ts";
import { BindMountKind } from "../../src/resource/mount/bind_mount.ts";
import { whileFrozen } from "../../src/resource/mount/freeze.ts";
import { MountKind } from "../../src/resource/mount/mount.ts";
import { mountTable } from "../../src/os/disk/mount_table.ts";
import { eventually, lives, never, testContext, TIMES } from "../resource/fixtures.ts";
import { beside } from "../resource/mount_neighbours.ts";
import { sh } from "../shell.ts";

function configOf(device: string, path: string): MountResource {
  return { kind: "mount", id: "mount:test", ...TIMES, path, device };
}

async function mounted(device: string, path: string): Promise<MountKind> {
  const kind = new MountKind(configOf(device, path), testContext());
  await kind.start(never());
  return kind;
}

function sittingIn(path: string, body: (pid: number) => Promise<void>): Promise<void> {
  return beside(["sh", "-c", 'cd "$0"; exec /bin/sleep 300', path], "sleep", body);
}

export const SCENARIOS: Record<string, (...args: string[]) => Promise<void>> = {
  async "a forced stop kills the users of a mount, and spares those underneath it"(device, path) {
    await sittingIn(path, async (underneath) => {
      const kind = await mounted(device, path);
      await sittingIn(path, async (user) => {
        await assert.rejects(kind.stop(never(), false), new RegExp(`by pid ${user} \\(sleep\\)$`));
        assert.deepEqual(await kind.stop(never(), true), { clean: true });
        assert.ok(lives(underneath));
      });
    });
  },

  async "the user of a lazily unmounted file system is found"(device, path) {
    const kind = await mounted(device, path);
    await sittingIn(path, async () => {
      await sh("/", `umount -l '${path}'`);
      await kind.stop(never(), true);
      assert.equal(await isClaimed(device), false);
    });
  },

  async "a file system that stays busy is unmounted lazily"(device, path) {
    const kind = await mounted(device, path);
    using _busy = await Deno.open(path);
    assert.deepEqual(await kind.stop(never(), true), { clean: false });
    assert.ok(!(await mountTable()).some((mount) => mount.path === path));
  },

  async "a stop unmounts the copy in a container"(device, path) {
    const kind = await mounted(device, path);
    await beside(["unshare", "-m", "/bin/sleep", "300"], "sleep", async () => {
      assert.deepEqual(await kind.stop(never(), false), { clean: true });
      assert.equal(await isClaimed(device), false);
    });
  },

  async "a read-only bind mount is read-only and private"(device, path) {
    await mounted(device, path);
    await sh(path, "mkdir to; mount --make-shared .");
    const config = { ...configOf(`${path}/from`, `${path}/to`), options: "bind,ro" };
    const kind = new BindMountKind(config, testContext({ mounts: [path, config.path] }));
    await assert.rejects(kind.start(never()), /the source .* does not exist/);
    await sh(path, "mkdir from");
    await kind.start(never());
    await assert.rejects(Deno.writeTextFile(`${path}/to/file`, ""), /Read-only/);
    await Deno.writeTextFile(`${path}/from/file`, "");
    assert.doesNotMatch(await sh("/", "grep '/to ' /proc/self/mountinfo"), /shared:/);
    assert.deepEqual(await kind.stop(never(), false), { clean: true });
  },

  async "a file system is frozen, and can be unmounted right after its thaw"(device, path) {
    await mounted(device, path);
    const isFrozen = () => assert.rejects(sh(path, "fsfreeze --freeze ."), /busy/);
    await assert.rejects(
      whileFrozen(`${path}/lost+found`, `${path}.marker`, isFrozen, assert.fail),
      /not mounted/,
    );
    assert.ok(await whileFrozen(path, `${path}.marker`, isFrozen, assert.fail));
    await sh("/", `touch '${path}/thawed'; umount '${path}'`);
  },

  async "a backup can be attached as a file"(_device, path) {
    const readInto = (_offset: number, target: Uint8Array) => Promise.resolve(void target.fill(65));
    await using file = new FuseFile({ size: 4, readInto, write: () => Promise.resolve() });
    await sh(path, ": >image");
    await file.mount(`${path}/image`);
    assert.equal(await sh(path, "cat image; umount -i -c image"), "AAAA");
  },

  async "the nbd module is found before it is loaded"() {
    await sh("/", "mount -t tmpfs none /sys; mount -t tmpfs none /lib/");
    const list = (text: string) =>
      sh("/lib", `m=modules/$(uname -r); mkdir -p $m; echo ${text} >$m/modules.dep`);
    await list("kernel/loop.ko:");
    assert.match(whyNoNbdModule() ?? "", /no NBD support/);
    await list("kernel/nbd.ko:");
    assert.equal(whyNoNbdModule(), null);
  },

  async "a shutdown asks init to power the machine off"() {
    assert.equal(Deno.pid, 1, "the request must go to this process");
    await sh("/", "mount -t tmpfs none /run; mount -t tmpfs none /var/log");
    let asked = false;
    Deno.addSignalListener("SIGUSR2", () => asked = true);
    await afterShutdown("poweroff", "a");
    await eventually("init has received the request", () => asked);
  },
};
