/** An idle agent spends most of its processor time on waking up, so wake-ups are counted. */
import assert from "node:assert/strict";
import { every } from "../../src/os/process/periodic.ts";
import { testWhere } from "../shell.ts";
import { inNamespaces, PRIVILEGE } from "./in_namespaces.ts";

Deno.test("periodic work shares its wake-ups, and is not repeated at once after a delay", () => {
  const { setTimeout } = globalThis;
  using restore = new DisposableStack();
  restore.defer(() => void Object.assign(globalThis, { setTimeout }));
  restore.defer(() => void Reflect.deleteProperty(performance, "now"));
  let [now, timer] = [30, { at: 0, ring() {} }];
  performance.now = () => now;
  Object.assign(globalThis, {
    setTimeout: (ring: () => void, delay: number) => (timer = { at: now + delay, ring }, 0),
  });
  const [often, seldom]: [number[], number[]] = [[], []];
  restore.defer(every(1000, () => seldom.push(now)));
  now = 140;
  restore.defer(every(250, () => often.push(now)));
  for (const lateness of [0, -1, 3, 0, 240, 0, 0, 0]) {
    now = timer.at + lateness;
    timer.ring();
  }
  assert.deepEqual(often, [250, 499, 753, 1000, 1490, 1615, 1750, 2000]);
  assert.deepEqual(seldom, [1000, 2000]);
});

const WATCH = `import { watchRemoval } from "${
  import.meta.resolve("../../src/os/net/address_removals.ts")
}";
  import { libc } from "${import.meta.resolve("../../src/os/libc.ts")}";
  const run = (script) => new Deno.Command("sh", { args: ["-ec", script] }).output();
  const [{ recvfrom }, removal] = [libc, Promise.withResolvers()];
  let reads = 0;
  libc.recvfrom = (...args) => (reads++, recvfrom(...args));
  const end = watchRemoval("192.0.2.1", removal.resolve);
  await run("for i in 1 2 3; do ip address replace 192.0.2.1/24 dev lo; sleep 0.1; done");
  const idleReads = reads;
  await run("ip address del 192.0.2.1/24 dev lo; sleep 0.2");
  await removal.promise;
  end();
  console.log(JSON.stringify([idleReads, reads]));`;

// Breaks when the socket is polled, a renewal wakes the agent, or the wait outlasts the last watch.
testWhere(`which ip; ${PRIVILEGE}`, "only a removal wakes the watch of an address", async (dir) => {
  assert.deepEqual(await inNamespaces(dir, "true", WATCH), [0, 2]);
});
