/** Takes that are decided apart from the owner before, and what a replica is told of them. */

import assert from "node:assert/strict";
import { RequestKind } from "../../src/volume/types.ts";
import { Pair } from "./pair.ts";

const Write = RequestKind.Write;

/** Alpha serves alone and has written since: beta misses that, and hears nothing. */
function apart(): Pair {
  const pair = Pair.settled();
  pair.world.setLink(false);
  pair.world.request(0, Write, 40);
  pair.settle(3000);
  assert.deepEqual(pair.cluster.register.upToDate, ["aaaaaaaa"]);
  return pair;
}

Deno.test("a replica that is being taken is not synchronized by the owner before", () => {
  // Breaks when the only data that the new record names are a mixture.
  const pair = apart();
  const [, beta] = pair.world.nodes;
  const epoch = pair.cluster.register.epoch + 1;
  beta.volume!.order({ type: "mint", generation: "00000000000000ee", epoch });
  pair.world.setLink(true);
  pair.settle(1000, [0]);
  assert.equal(pair.superblock(1).inconsistent, false);
  assert.ok(beta.asks.some((ask) => ask.type === "minted" && ask.unfit === undefined));
  // It comes to nothing: nobody tells of a new record, and the owner is let in again.
  pair.settle(8000);
  assert.equal(pair.cluster.register.upToDate.length, 2);
});

Deno.test("a take ends the session of the owner before, and so does the record of one", () => {
  for (const by of ["mint", "record"] as const) {
    const pair = Pair.settled();
    const [, beta] = pair.world.nodes;
    assert.equal(beta.report!.peers[0]!.connection, "Connected");
    const { epoch, version, generation } = pair.cluster.register;
    beta.volume!.order(
      by === "mint" ? { type: "mint", generation: "00000000000000ee", epoch: epoch + 1 } : {
        type: "record",
        epoch: epoch + 1,
        version: version + 1,
        mine: true,
        record: { generation, upToDate: ["bbbbbbbb"] },
      },
    );
    pair.world.run(5);
    const write = pair.world.request(0, Write, 41);
    pair.world.run(200);
    assert.notEqual(beta.report!.peers[0]!.connection, "Connected", by);
    assert.notEqual(beta.disk.get(41), write.value, by);
  }
});

Deno.test("a replica that has become a mixture says that it cannot be taken", () => {
  const pair = apart();
  const [, beta] = pair.world.nodes;
  // The resync has begun and gets nowhere.
  pair.world.filter = (_, message) => !("kind" in message);
  pair.world.setLink(true);
  pair.settle(1500);
  assert.equal(pair.superblock(1).inconsistent, true);
  const epoch = pair.cluster.register.epoch + 1;
  const generation = "00000000000000ee";
  beta.volume!.order({ type: "mint", generation, epoch });
  pair.world.run(20);
  const minted = beta.asks.filter((ask) => ask.type === "minted");
  assert.deepEqual(minted, [{ type: "minted", generation, unfit: true }]);
});

Deno.test("a member that left the set while it joined anew is let in again", () => {
  // Breaks when its JOINED clears the sole mark and no GROW follows: the next lost witness freezes all.
  const pair = Pair.settled({ volatileCache: true });
  const { world, cluster: { register } } = pair;
  pair.fail(1, true);
  let joined = 0;
  let held = true;
  world.onDeliver = (_, message) => {
    if ("type" in message && message.type === "JOINED") joined++;
  };
  world.filter = (to, message) =>
    !(held && to === 0 && "type" in message && message.type === "JOINED");
  pair.restart(1, true);
  pair.settle(500);
  // The set has become smaller, which is not durable here before the answer to the first JOIN comes.
  world.diskMay = (node, what) => node !== 0 || what !== "disk meta";
  register.version++;
  register.upToDate = ["aaaaaaaa"];
  register.generation = "00000000000000ee";
  pair.cluster.read(world.nodes[0]);
  held = false;
  while (joined < 1) assert.ok(world.deliver(0) || world.deliver(1));
  held = true;
  pair.settle(100);
  world.diskMay = () => true;
  pair.settle(100);
  held = false;
  pair.settle(3000);
  assert.deepEqual(register.upToDate, ["aaaaaaaa", "bbbbbbbb"]);
});

Deno.test("an epoch that is resumed under the sole mark keeps the lineage of its data", () => {
  // Breaks when a forced promotion is forgotten: the other side's data are then overwritten unasked.
  const pair = Pair.settled();
  const [alpha] = pair.world.nodes;
  pair.world.setLink(false);
  pair.world.request(0, RequestKind.Write, 1);
  pair.settle(6000);
  const { lineage, epoch, generations, upToDate, sole } = pair.superblock(0);
  assert.equal(sole?.epoch, epoch);
  pair.fail(0, false);
  pair.restart(0);
  pair.world.run(100);
  const record = { generation: generations.current, upToDate };
  alpha.volume!.order({ type: "promote", epoch, version: 0, lineage: "0123456789abcdef", record });
  pair.world.run(100);
  assert.equal(alpha.report!.role, "Primary");
  assert.equal(pair.superblock(0).lineage, lineage);
});
