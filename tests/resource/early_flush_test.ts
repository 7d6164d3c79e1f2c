/** The flush of cached data before a switchover. */
import assert from "node:assert/strict";
import { MountKind } from "../../src/resource/mount/mount.ts";
import { flushInRounds } from "../../src/resource/runner/early_flush.ts";
import { must } from "../e2e/network.ts";
import { eventually, never, testContext, TIMES } from "./fixtures.ts";
import { deviceTest, type LoopDevice } from "./loop_device.ts";

Deno.test("the flush is repeated only while that shortens it, and its errors are ignored", async () => {
  const rounds = async (...durations: number[]) => {
    let [now, count] = [0, 0];
    const flush = () => {
      now += durations[count++]!;
      return Promise.reject(new Error("the disk has failed"));
    };
    await flushInRounds([{}, { flush }], never(), () => now);
    return count;
  };
  assert.equal(await rounds(1, 1), 1);
  assert.equal(await rounds(900, 90, 9, 1), 3);
  assert.equal(await rounds(900, 800, 1), 2);
});

async function mounted({ device, path }: LoopDevice): Promise<MountKind> {
  const config = { kind: "mount", id: "mount:/srv", ...TIMES, path, device } as const;
  const mount = new MountKind(config, testContext());
  await mount.start(never());
  return mount;
}

await deviceTest(
  "ext4",
  "the flush of a mount writes its cached data to the device",
  async (loop) => {
    const mount = await mounted(loop);
    const statistics = `${loop.device.replace("/dev", "/sys/block")}/stat`;
    const written = () => 512 * Number(Deno.readTextFileSync(statistics).trim().split(/ +/)[6]);
    const before = written();
    await Deno.writeFile(`${loop.path}/file`, new Uint8Array(4 << 20));
    await mount.flush(never());
    assert.ok(written() - before >= 4 << 20);
    assert.deepEqual(await mount.stop(never(), false), { clean: true });
  },
);

// Breaks when a slow flush makes the mount look busy, so that its stop is forced.
await deviceTest(
  "ext4",
  "the stop of a mount waits for a flush that is still running",
  async (loop) => {
    const mount = await mounted(loop);
    const { directory } = loop;
    const script = '#!/bin/sh\ncd "$2" && : >"$0.began" && exec sleep 20\n';
    await Deno.writeTextFile(`${directory}/sync`, script, { mode: 0o755 });
    const path = Deno.env.get("PATH")!;
    Deno.env.set("PATH", `${directory}:${path}`);
    try {
      const flushed = mount.flush(never());
      const names = () => [...Deno.readDirSync(directory)].map(({ name }) => name);
      await eventually("the flush has begun", () => names().includes("sync.began"));
      // This outlasts the time for which a busy mount is retried.
      await assert.rejects(mount.stop(AbortSignal.timeout(2500), false), /still being written/);
      await must(["mountpoint", loop.path]);
      assert.deepEqual(await mount.stop(never(), true), { clean: true });
      await flushed;
    } finally {
      Deno.env.set("PATH", path);
    }
  },
  ["mountpoint"],
);
