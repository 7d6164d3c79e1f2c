/** The flushes of real file systems, judged by the bytes on their disks. */
import assert from "node:assert/strict";
import type { ResourceConfig } from "../../../src/config/types.ts";
import { namesIn } from "../../../src/os/best_effort.ts";
import { writtenBytes } from "../../../src/os/disk/device_cache.ts";
import { blockDeviceNumber } from "../../../src/os/disk/mount_table.ts";
import { sleep } from "../../../src/os/process/timers.ts";
import { must, run } from "../../e2e/network.ts";
import { long } from "../../long.ts";
import { TIMES } from "../fixtures.ts";
import {
  diskTest,
  flusher,
  flushersOf,
  mountOf,
  patiently,
  type Site,
  stop,
  survives,
  withGroups,
} from "./fixtures.ts";

const bytes = (text: string) => new TextEncoder().encode(text);

for (const type of ["ext4", "xfs"]) {
  diskTest(
    `${type}: closed, renamed, open and overwritten files survive, and an idle disk is not written`,
    type,
    (site) =>
      withGroups(site.directory, [[mountOf(site)]], async (group) => {
        await flusher();
        await Deno.writeTextFile(`${site.path}/new`, "uploaded");
        await Deno.rename(`${site.path}/new`, `${site.path}/renamed`);
        {
          using open = await Deno.create(`${site.path}/open`);
          await open.write(bytes("first"));
          await survives(site, "renamed", "uploaded");
          await survives(site, "open", "first");
          // Breaks when XFS leaves the data in the disk's cache, because an fsync has cleaned its log.
          using other = await Deno.create(`${site.path}/other`);
          open.seekSync(0, Deno.SeekMode.Start);
          open.writeSync(bytes("again"));
          other.utimeSync(1, 1);
          other.syncSync();
          await survives(site, "open", "again");
        }
        const device = (await blockDeviceNumber(site.device))!;
        await patiently("an idle flush writes nothing", async () => {
          const before = writtenBytes(device);
          await sleep(1200);
          return writtenBytes(device) === before;
        });
        assert.ok(await stop(group));
        assert.doesNotMatch(group.told.join("\n"), /flush has failed|once a second/);
        await patiently("the flusher has ended", () => flushersOf().length === 0);
      }),
  );
}

diskTest(
  "a killed flusher is replaced, and a change of the key flush restarts nothing",
  "ext4",
  (site) =>
    withGroups(site.directory, [[mountOf(site)]], async ({ runner, config, told }) => {
      const first = await flusher();
      Deno.kill(first, "SIGKILL");
      await flusher(first);
      assert.match(told.at(-1)!, /a flush has failed.*the flusher was terminated by SIGKILL/);

      runner.follow({ ...config, resources: [mountOf(site, { flush: false })] });
      await patiently("the flusher has ended", () => flushersOf().length === 0);
      await Deno.writeTextFile(`${site.path}/file`, "written meanwhile");
      runner.follow(config);
      await flusher();
      await survives(site, "file", "written meanwhile");
      assert.deepEqual(runner.resources().map(({ state }) => state), ["running"]);
      assert.match(told.at(-1)!, /terminated by SIGKILL/);
    }),
);

const FILESYSTEM = "/usr/lib/ocf/resource.d/heartbeat/Filesystem";

function filesystem(name: string, parameters: Record<string, string>): ResourceConfig {
  return {
    ...{ kind: "ocf", id: `ocf:${name}`, name, provider: "heartbeat", agent: "Filesystem" },
    ...{ ...TIMES, startTimeout: 60_000, stopTimeout: 60_000, monitorTimeout: 60_000 },
    checkLevel: 0,
    parameters,
  } as ResourceConfig;
}

diskTest("the resource agent Filesystem is flushed too, even through a link", "ext4", (site) => {
  Deno.symlinkSync(".", `${site.directory}/link`);
  const directory = `${site.directory}/link/mnt`;
  const resource = filesystem("fs", { device: site.device, directory, fstype: "ext4" });
  return withGroups(site.directory, [[resource]], async (group) => {
    await flusher();
    await Deno.writeTextFile(`${site.path}/file`, "uploaded");
    await survives(site, "file", "uploaded");
    assert.ok(await stop(group));
  });
}, [FILESYSTEM]);

// Breaks when every closed file on the machine's own file system causes a flush.
long(diskTest)("a bind mount of the resource agent Filesystem is not flushed", "ext4", (site) => {
  const device = `${site.directory}/source`;
  Deno.mkdirSync(device);
  const parameters = { device, directory: site.path, fstype: "none", options: "bind" };
  return withGroups(site.directory, [[filesystem("bind", parameters)]], async (group) => {
    await sleep(1500);
    assert.deepEqual(namesIn(site.directory).filter((name) => name.startsWith("flush.")), []);
    assert.equal(group.runner.resources()[0]!.unflushed, undefined);
    assert.equal(group.runner.resources()[0]!.flushFailure, undefined);
    assert.ok(await stop(group));
  });
}, [FILESYSTEM]);

long(diskTest)(
  "a flusher that hangs is replaced",
  "ext4",
  (site) =>
    withGroups(site.directory, [[mountOf(site)]], async ({ told }) => {
      const first = await flusher();
      // A flusher that has not answered yet is given two minutes.
      await Deno.writeTextFile(`${site.path}/early`, "early");
      await survives(site, "early", "early");
      Deno.kill(first, "SIGSTOP");
      await flusher(first);
      assert.match(told.at(-1)!, /the flusher has not answered for 10 s/);
      await Deno.writeTextFile(`${site.path}/file`, "uploaded");
      await survives(site, "file", "uploaded");
    }),
);

// Breaks when each mount costs a runtime, or when too many share the threads of one.
long(diskTest)("fifty mounts share two processes", "ext4", async ({ directory }) => {
  const sites: (Omit<Site, "disk"> & { disk: { medium: string } })[] = [];
  try {
    for (let n = 0; n < 50; n++) {
      const [path, medium] = [`${directory}/mnt${n}`, `${directory}/medium${n}`];
      await Deno.mkdir(path);
      await must(["mkfs.ext4", "-q", medium, "8M"]);
      const device = (await must(["losetup", "--find", "--show", medium])).trim();
      sites.push({ device, path, directory, disk: { medium }, type: "ext4" });
    }
    const times = { startTimeout: 120_000, stopTimeout: 120_000 };
    await withGroups(directory, sites.map((site) => [mountOf(site, times)]), async (...groups) => {
      await patiently("both flushers run", () => flushersOf().length === 2);
      for (const { path } of sites) await Deno.writeTextFile(`${path}/file`, path);
      for (const site of sites) await survives(site, "file", site.path);
      assert.equal(flushersOf().length, 2);
      assert.ok((await Promise.all(groups.map((group) => stop(group)))).every(Boolean));
    });
  } finally {
    for (const { path, device } of sites) {
      await run(["umount", "--lazy", path]);
      await must(["losetup", "--detach", device]);
    }
  }
});
