/** A pause of the Primary's thread does not use up the time that its peer has to reconnect. */
import assert from "node:assert/strict";
import { RequestKind } from "../../src/volume/types.ts";
import { Pair } from "./pair.ts";

const MINUTE = 60_000;

Deno.test("a disconnected replica stays in the in-sync set through a pause of the Primary", () => {
  const { world, cluster } = Pair.settled();
  world.setLink(false);
  world.request(0, RequestKind.Write, 7);
  const volume = world.nodes[0].volume!;
  volume.disconnected(0, "connection reset");
  world.run(20);
  volume.tick(world.now + MINUTE, world.now);
  world.run(5);
  assert.equal(cluster.proposals.length, 0);
  volume.tick(world.now + 2 * MINUTE, world.now + MINUTE);
  world.run(5);
  assert.equal(cluster.proposals.length, 1);
});
