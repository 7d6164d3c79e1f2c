import assert from "node:assert/strict";
import { pause } from "../../src/os/process/timers.ts";
import { stallTimeoutOf, withStallTimeout } from "../../src/resource/mount/stall_timeout.ts";
import { must } from "../e2e/network.ts";
import { never } from "./fixtures.ts";
import { deviceTest } from "./loop_device.ts";

await deviceTest(
  "ext4",
  "an operation is aborted only after its disk has stopped making progress",
  async ({ device }) => {
    const write = ["dd", "if=/dev/urandom", `of=${device}`, "bs=64k", "count=1", "oflag=direct"];
    let writes = 0;
    await withStallTimeout(device, never(), async (signal) => {
      for (; writes < 30; writes++) {
        await must([...write, "status=none"]);
        await pause(100, signal);
        assert.ok(!signal.aborted, `given up after ${writes} writes`);
      }
      await pause(60_000, signal);
      assert.equal(signal.reason, "its disk is making no progress");
    }, 2_000);
    assert.equal(writes, 30);
  },
);

Deno.test("the stall timeout of a volume covers the wait for an unresponsive replica", () => {
  const waiting = (replicaWait: number) => ({ volumes: () => ({ replicaWait }) as never });
  assert.equal(stallTimeoutOf({ volume: "data" }, waiting(120_000)), 120_000);
  assert.equal(stallTimeoutOf({ volume: "data" }, waiting(4000)), 30_000);
  assert.equal(stallTimeoutOf({}, waiting(120_000)), 30_000);
});
