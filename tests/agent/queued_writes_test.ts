/** A group with `requires_fence` is released only when the writes of its interrupted runs have ended. */
import assert from "node:assert/strict";
import { Groups } from "../../src/agent/groups/groups.ts";
import type { GroupsPorts } from "../../src/agent/groups/groups_ports.ts";
import type { ResourceConfig } from "../../src/config/types.ts";
import { readTextOrEmpty } from "../../src/os/best_effort.ts";
import type { ClusterEvent } from "../../src/protocol/events.ts";
import { configOf, edited } from "../config/sample.ts";
import { SICK_DISK_NEEDS, SickDisk } from "../dataplane/sick_disk.ts";
import { must } from "../e2e/network.ts";
import { testUnless, whyNot } from "../needs.ts";
import { TIMES } from "../resource/fixtures.ts";
import { deviceTest } from "../resource/loop_device.ts";
import { record } from "../resource/runner_stage.ts";
import { until } from "../wait.ts";

/** The disks of other tests may hang for a while too. */
const PATIENT = 240_000;

/** A service that starts only while the file `works` exists. */
const service = (dir: string, stopTimeout = PATIENT): ResourceConfig => ({
  ...{ kind: "command", id: "command:app", ...TIMES, restarts: 0, stopTimeout },
  start: ["test", "-e", `${dir}/works`],
  stop: ["true"],
});

/** Replaces sync(1), which would write the data that other tests expect to lose. */
function standInSync(dir: string) {
  const script =
    `#!/bin/sh\necho >>"${dir}/syncs"\nwhile [ -e "${dir}/slow" ]; do sleep 0.1; done\n`;
  Deno.mkdirSync(`${dir}/bin`);
  Deno.writeTextFileSync(`${dir}/bin/sync`, script, { mode: 0o755 });
  const path = Deno.env.get("PATH")!;
  Deno.env.set("PATH", `${dir}/bin:${path}`);
  return {
    count: () => readTextOrEmpty(`${dir}/syncs`).length,
    [Symbol.dispose]: () => Deno.env.set("PATH", path),
  };
}

/** An agent process that sweeps its leftovers. Its disposal stops nothing, like a crash. */
async function agent(dir: string, resources: ResourceConfig[], isStillSweeping = false) {
  const base = configOf(edited());
  const group = { ...base.groups[0]!, resources, requiresFence: true as const };
  const [events, notes] = [[] as ClusterEvent[], [] as string[]];
  const groups = new Groups(
    { ...base, paths: { state: dir, runtime: dir }, groups: [group] },
    "a",
    {
      event: (event: ClusterEvent) => void events.push(event),
      note: ({ text }: { text: string }) => void notes.push(text),
      sweepDevices: () => Promise.resolve(),
    } as unknown as GroupsPorts,
    isStillSweeping,
  );
  const swept = groups.sweep();
  if (!isStillSweeping) await swept;
  const next = async (pattern: RegExp) => {
    const find = () => events.find(({ type }) => pattern.test(type));
    await until(`${pattern}`, find, { timeout: 2 * PATIENT });
    return events.splice(events.indexOf(find()!), 1)[0] as { type: string; clean?: boolean };
  };
  return {
    notes,
    async start() {
      groups.lease("web", Infinity);
      groups.start("web", record(1));
      return (await next(/^start/)).type;
    },
    async stop(forced = false) {
      groups.stop("web", 1, forced);
      return (await next(/^stopped/)).clean;
    },
    [Symbol.asyncDispose]: () => groups.close(),
  };
}

async function crashWhileRunning(dir: string, resources: ResourceConfig[]) {
  Deno.writeTextFileSync(`${dir}/works`, "");
  await using first = await agent(dir, resources);
  assert.equal(await first.start(), "started");
  Deno.removeSync(`${dir}/works`);
}

function withSync(body: (dir: string, sync: { count(): number }) => Promise<void>) {
  return async () => {
    const dir = await Deno.makeTempDir();
    try {
      using sync = standInSync(dir);
      await body(dir, sync);
    } finally {
      await Deno.remove(dir, { recursive: true });
    }
  };
}

Deno.test(
  "only the release after an interrupted run waits for the machine's disks",
  withSync(async (dir, sync) => {
    Deno.writeTextFileSync(`${dir}/works`, "");
    {
      await using first = await agent(dir, [service(dir)]);
      await first.start();
      assert.deepEqual([await first.stop(), sync.count()], [true, 0]);
      await first.start();
      assert.deepEqual([await first.stop(true), sync.count()], [true, 0]);
      // The node takes the group again, and releases it without a start.
      Deno.writeTextFileSync(`${dir}/slow`, "");
      let isReported = false;
      const stop = first.stop().finally(() => isReported = true);
      await until("sync runs", () => sync.count() === 1);
      assert.ok(!isReported);
      Deno.removeSync(`${dir}/slow`);
      assert.equal(await stop, true);
      assert.deepEqual([await first.stop(), sync.count()], [true, 1]);
    }
    await using second = await agent(dir, [service(dir)]);
    assert.equal(await second.start(), "started");
    await until("the writes are awaited beside the running group", () => sync.count() === 2);
    assert.equal(await second.stop(), true);
  }),
);

Deno.test(
  "a restarted agent releases nothing while cached writes are queued",
  withSync(async (dir) => {
    const resources = [service(dir, 3_000)];
    await crashWhileRunning(dir, resources);
    Deno.writeTextFileSync(`${dir}/slow`, "");
    await using second = await agent(dir, resources);
    assert.equal(await second.start(), "startFailed");
    assert.equal(await second.stop(), false);
    assert.match(second.notes.at(-1)!, /may still be queued .* only after it has fenced a$/);
  }),
);

// Breaks when a node is fenced and banned because its stop has ended together with its cleanup.
Deno.test(
  "a restarted agent releases its group as soon as its cleanup has ended",
  withSync(async (dir) => {
    await crashWhileRunning(dir, [service(dir)]);
    await using second = await agent(dir, [service(dir)], true);
    assert.equal(await second.stop(), true, second.notes.join("\n"));
  }),
);

testUnless(
  whyNot(SICK_DISK_NEEDS),
  "a restarted agent releases its group only when a direct write has reached the disk",
  withSync(async (dir) => {
    await using disk = await SickDisk.attach(`${dir}/medium`, 1 << 20);
    const name = disk.path.slice("/dev/".length);
    await crashWhileRunning(dir, [service(dir)]);
    const write = `dd if=/dev/zero of=${disk.path} bs=4k count=1 oflag=direct status=none`;
    disk.signal("SIGSTOP");
    const writer = new Deno.Command("sh", { args: ["-c", write] }).spawn();
    try {
      await until(
        "a write is queued",
        () => /1\n$/.test(readTextOrEmpty(`/sys/block/${name}/inflight`)),
      );
      await using second = await agent(dir, [service(dir, 3_000)]);
      assert.equal(await second.stop(), false);
      assert.match(second.notes.at(-1)!, new RegExp(`no response from .*${name}\\b`));
    } finally {
      disk.signal("SIGCONT");
    }
    await writer.status;
    await using third = await agent(dir, [service(dir)]);
    assert.equal(await third.stop(), true);
  }),
);

await deviceTest(
  "ext4",
  "a start that fails before the mount does not release a disk that is still in use",
  async ({ device, path, directory }) => {
    using _sync = standInSync(directory);
    const resources: ResourceConfig[] = [
      service(directory),
      { kind: "mount", id: "mount:/srv", ...TIMES, path, device, flush: false },
    ];
    // The previous agent process has died after a lazy unmount.
    await crashWhileRunning(directory, resources.slice(0, 1));
    await must(["mount", device, path]);
    const held = await Deno.create(`${path}/held`);
    await must(["umount", "--lazy", path]);
    await using second = await agent(directory, resources);
    try {
      assert.equal(await second.start(), "startFailed");
      assert.equal(await second.stop(), false);
      assert.match(second.notes.at(-1)!, /loop\d+ is still in use on a, so another node/);
    } finally {
      held.close();
    }
    assert.equal(await second.stop(), true);
  },
);
