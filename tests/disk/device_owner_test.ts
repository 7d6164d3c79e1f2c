/** Tests how the owner of an NBD device is determined, using a fake sysfs. */
import assert from "node:assert/strict";
import { DeviceOwner } from "../../src/disk/device_owner.ts";

Deno.test("an agent recognizes its own NBD devices, and allocates only free ones", () => {
  // Breaks when two agents on one kernel disconnect each other's devices.
  const state = Deno.makeTempDirSync();
  const identity = { cluster: "web", node: "a", state, volume: "data" };
  const connect = (index: number, backend?: string) => {
    Deno.mkdirSync(`${state}/nbd${index}`);
    Deno.writeTextFileSync(`${state}/nbd${index}/pid`, "1\n");
    if (backend !== undefined) Deno.writeTextFileSync(`${state}/nbd${index}/backend`, backend);
  };
  try {
    const owner = new DeviceOwner(identity, state);
    Object.keys(identity).forEach((key, index) =>
      connect(index, new DeviceOwner({ ...identity, [key]: "other" }).backend)
    );
    connect(4, "\n");
    connect(6, owner.backend);
    assert.deepEqual(owner.own(), [6]);
    assert.match(owner.of(4)!, /^process 1\b/);
    assert.deepEqual([owner.free([]), owner.free([5])], [5, 7]);
    // An old kernel stores no backend identifiers, and both devices report the same pid.
    connect(7);
    connect(8);
    owner.remember(8);
    assert.deepEqual(owner.own().sort(), [6, 8]);
  } finally {
    Deno.removeSync(state, { recursive: true });
  }
});
