/** Stops that meet a flush which is waiting for its disk. */
import assert from "node:assert/strict";
import { namesIn } from "../../../src/os/best_effort.ts";
import { mountTable } from "../../../src/os/disk/mount_table.ts";
import { statOf } from "../../../src/os/process/process.ts";
import { sleep } from "../../../src/os/process/timers.ts";
import { grantPermit, permitOf, tryRevoke, usePermit } from "../../../src/resource/flush/permit.ts";
import type { VolumeControl } from "../../../src/resource/kind.ts";
import { MountKind } from "../../../src/resource/mount/mount.ts";
import { long } from "../../long.ts";
import { lives, never, testContext, withDirectory } from "../fixtures.ts";
import {
  diskTest,
  flusher,
  mountOf,
  newSite,
  patiently,
  type Site,
  stop,
  survives,
  withGroups,
} from "./fixtures.ts";

const PATIENT = { startTimeout: 120_000, stopTimeout: 120_000 };
/** This outlasts the 2 s for which a busy mount is retried. */
const LONGER_THAN_BUSY_MS = 2500;

/** Makes each disk hang under a flush, and returns the pid of the flusher. */
async function blockFlush(...sites: Site[]) {
  const pid = await flusher();
  // The write must be complete before the disk hangs, and must not be flushed by then.
  Deno.kill(pid, "SIGSTOP");
  for (const { path, disk } of sites) {
    await Deno.writeTextFile(`${path}/file`, "cached");
    disk.signal("SIGSTOP");
  }
  Deno.kill(pid, "SIGCONT");
  const waiting = () => namesIn(`/proc/${pid}/task`).filter((it) => statOf(+it)?.state === "D");
  await patiently("the flush is blocked", async () => {
    const before = waiting();
    await sleep(300);
    return waiting().filter((thread) => before.includes(thread)).length >= sites.length;
  });
  return pid;
}

const isMounted = async ({ path }: Site) =>
  (await mountTable()).some((mount) => mount.path === path);

/** The mount as the next agent process finds it, on a volume whose disconnection fails the disk. */
function inherited(site: Site, change = {}, stopTimeout = 120_000) {
  const fail = () => Promise.resolve(site.disk.signal("SIGKILL"));
  const volumes = () => ({ device: () => ({ path: site.device, fail }) }) as VolumeControl;
  const context = testContext({ runtimeDir: site.directory, volumes, ...change });
  const mount = new MountKind(mountOf(site, { volume: "data", stopTimeout }), context);
  mount.inherit();
  return { mount, log: () => context.lines.join("\n") };
}

withDirectory("a permit cannot be revoked during a flush, nor used afterwards", (directory) => {
  const permit = permitOf(directory, "/srv/a b");
  assert.equal(usePermit(permit), null);
  grantPermit(permit);
  {
    using _flush = usePermit(permit);
    grantPermit(permit);
    assert.ok(!tryRevoke(permit));
  }
  assert.ok(tryRevoke(permit));
  assert.equal(usePermit(permit), null);
  return Promise.resolve();
});

// Breaks when the mount looks busy, so that its users are killed or it is unmounted lazily.
diskTest(
  "a stop waits for a blocked flush, and loses nothing",
  "ext4",
  (site) =>
    withGroups(site.directory, [[mountOf(site, PATIENT)]], async ({ runner, told, notes }) => {
      await blockFlush(site);
      told.length = notes.length = 0;
      runner.stop({ forced: false, epoch: 1 });
      await sleep(LONGER_THAN_BUSY_MS);
      assert.deepEqual([told, notes], [[], []]);
      site.disk.signal("SIGCONT");
      await patiently("the stop", () => told.length > 0);
      assert.deepEqual(told, ["stopped 1 clean"]);
      await survives(site, "file", "cached");
    }),
);

// Breaks when the search for the users of one mount kills the flusher of all others.
diskTest(
  "a forced stop with a lease spares the flusher, and waits for its flush",
  "ext4",
  (site) =>
    withGroups(site.directory, [[mountOf(site)]], async () => {
      const pid = await blockFlush(site);
      const { mount, log } = inherited(site);
      const stopped = mount.stop(never(), true);
      await patiently("the search", () => log().includes("searching for processes took"));
      assert.ok(lives(pid));
      site.disk.signal("SIGCONT");
      assert.deepEqual(await stopped, { clean: true });
      assert.doesNotMatch(log(), /lazy|lazily|SIGTERM|disconnecting/);
      await survives(site, "file", "cached");
    }),
);

diskTest(
  "the flush of a dead agent is awaited, and a forced stop without a lease disconnects its device",
  "ext4",
  (site) =>
    withGroups(site.directory, [[mountOf(site)]], async ({ runner }) => {
      await blockFlush(site);
      runner.close();
      for (const forced of [false, true]) {
        const stopped = inherited(site).mount.stop(AbortSignal.timeout(300), forced);
        await assert.rejects(stopped, /still being written/);
        assert.ok(await isMounted(site));
      }
      const { mount, log } = inherited(site, { leaseHolds: () => false });
      assert.deepEqual(await mount.stop(never(), true), { clean: false });
      assert.doesNotMatch(log(), /lazy|lazily/);
      assert.ok(!await isMounted(site));
    }),
);

// Breaks when the runner's deadline comes first, so that the mount seems to survive its stop.
diskTest(
  "a forced stop disconnects a blocked device before its timeout",
  "ext4",
  (site) =>
    withGroups(site.directory, [[mountOf(site)]], async ({ runner }) => {
      await blockFlush(site);
      runner.close();
      const { mount, log } = inherited(site, {}, 500);
      assert.deepEqual(await mount.stop(AbortSignal.timeout(25_000), true), { clean: false });
      assert.doesNotMatch(log(), /lazy|lazily/);
      assert.ok(!await isMounted(site));
    }),
);

// Breaks when the flusher exits at once, because its blocked thread then keeps all descriptors open.
diskTest("a hung disk does not hold up the stop of another group", "ext4", async (hung) => {
  await using cleanup = new AsyncDisposableStack();
  const slow = await newSite(`${hung.directory}/slow`, "ext4", cleanup);
  const lists = [[mountOf(hung, PATIENT)], [mountOf(slow, PATIENT)]];
  await withGroups(hung.directory, lists, async (first, second) => {
    await blockFlush(hung, slow);
    const stops = [stop(first), stop(second)];
    await sleep(500);
    slow.disk.signal("SIGCONT");
    assert.ok(await stops[1]);
    assert.doesNotMatch(second.told.join("\n"), /lazy|lazily|searching/);
    hung.disk.signal("SIGCONT");
    assert.ok(await stops[0]);
  });
});

diskTest(
  "a write error is reported until a cleanup",
  "ext4",
  (site) =>
    withGroups(site.directory, [[mountOf(site)]], async ({ runner }) => {
      const problem = () => runner.resources()[0]!.flushFailure;
      const pid = await flusher();
      await Deno.writeTextFile(`${site.path}/file`, "first");
      await survives(site, "file", "first");
      Deno.kill(pid, "SIGSTOP");
      using file = await Deno.open(`${site.path}/file`, { write: true });
      await file.write(new TextEncoder().encode("again"));
      site.disk.isOffline = true;
      Deno.kill(pid, "SIGCONT");
      await patiently("the report", problem);
      assert.match(problem()!, /could not write some data of .*mnt, so files may be damaged/);
      runner.cleanUp();
      assert.equal(problem(), undefined);
    }),
);

long(diskTest)(
  "a stalled flush is reported, and a forced stop then disconnects the device",
  "ext4",
  (site) =>
    withGroups(site.directory, [[mountOf(site)]], async ({ runner }) => {
      await blockFlush(site);
      const { mount, log } = inherited(site);
      const stopped = mount.stop(never(), true);
      await patiently("the report", () => runner.resources()[0]!.unflushed);
      assert.match(
        runner.resources()[0]!.unflushed!,
        /mnt has not been flushed for more than 20 s/,
      );
      runner.close();
      assert.deepEqual(await stopped, { clean: false });
      assert.match(log(), /disconnecting its device/);
      assert.doesNotMatch(log(), /lazy|lazily/);
      assert.ok(!await isMounted(site));
    }),
);
