/** Tests a link that carries small frames but drops large ones, as with an MTU mismatch. */
import assert from "node:assert/strict";
import { replicaWait } from "../../src/config/constraints/resource_times.ts";
import { RequestKind } from "../../src/volume/types.ts";
import { FrameKind } from "../../src/wire/link_frames.ts";
import { isFrame } from "./harness.ts";
import { Pair } from "./pair.ts";

Deno.test("a member that receives no writes is removed from the in-sync set, although it keeps reconnecting", () => {
  const pair = Pair.settled({ timeout: 2000 });
  pair.world.request(0, RequestKind.Write, 1);
  pair.settle(100);
  pair.world.filter = (_to, message) =>
    !isFrame(message, FrameKind.Write) && !isFrame(message, FrameKind.Resync);
  const write = pair.world.request(0, RequestKind.Write, 1);
  pair.settle(replicaWait([{ name: "data", timeout: 2000 }], "data"));
  assert.equal(write.answered, 0);
  assert.deepEqual(pair.cluster.register.upToDate, ["aaaaaaaa"]);
});

Deno.test("a demotion removes a member that receives no writes within twice the timeout, and ends cleanly", () => {
  const pair = Pair.settled({ timeout: 2000 });
  pair.world.request(0, RequestKind.Write, 1);
  pair.settle(100);
  pair.world.filter = (_to, message) => !isFrame(message, FrameKind.Write);
  const write = pair.world.request(0, RequestKind.Write, 1);
  pair.world.nodes[0].volume!.handleCommand({ type: "demote", forced: false });
  pair.settle(3500);
  assert.equal(write.answered, 0);
  assert.equal(pair.cluster.demoted[0], true);
  assert.deepEqual(pair.cluster.register.upToDate, ["aaaaaaaa"]);
});

Deno.test("a resync that makes no progress is retried with growing delays", () => {
  // Breaks when the retries flood the event log.
  const pair = Pair.settled({ timeout: 2000 });
  const [alpha] = pair.world.nodes;
  pair.world.setLink(false);
  const write = pair.world.request(0, RequestKind.Write, 1);
  pair.settle(5000);
  assert.equal(write.answered, 0);
  pair.world.filter = (_to, message) => !isFrame(message, FrameKind.Resync);
  pair.world.setLink(true);
  pair.settle(60_000);
  const before = alpha.notes.length;
  pair.settle(60_000);
  const told = alpha.notes.length - before;
  assert.ok(told > 0 && told <= 20, `${told} events per minute`);
  pair.world.filter = () => true;
  pair.settle(11_000);
  assert.equal(pair.cluster.register.upToDate.length, 2);
});
