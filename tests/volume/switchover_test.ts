/** The first write after a switchover, while the new Primary is still connecting to its peer. */
import assert from "node:assert/strict";
import { RequestKind } from "../../src/volume/types.ts";
import { Pair } from "./pair.ts";

function writeBeforeConnection() {
  const pair = Pair.settled({ timeout: 8000 });
  const [alpha] = pair.world.nodes;
  alpha.volume!.handleCommand({ type: "demote", forced: false });
  pair.settle(100);
  pair.cluster.release(alpha);
  pair.settle(50);
  pair.world.setLink(false);
  pair.take(1);
  const write = pair.world.request(1, RequestKind.Write, 1);
  return { pair, write, version: pair.cluster.register.version };
}

Deno.test("a switchover does not degrade a volume whose link needs a moment to connect", () => {
  const { pair, write, version } = writeBeforeConnection();
  pair.settle(200);
  pair.world.setLink(true);
  pair.settle(2000);
  assert.equal(write.answered, 0);
  assert.equal(pair.cluster.register.version, version);
});

Deno.test("after a switchover, an unreachable peer delays a write by an eighth of the timeout", () => {
  const { pair, write } = writeBeforeConnection();
  pair.settle(1200);
  assert.equal(write.answered, 0);
  assert.equal(pair.cluster.register.upToDate.length, 1);
});
