/** Tests failovers that are decided without the previous Primary, which may still be running. */

import assert from "node:assert/strict";
import { RequestKind } from "../../src/volume/types.ts";
import { Pair } from "./pair.ts";

const Write = RequestKind.Write;

/** Returns a pair in which alpha serves alone, and the disconnected beta has missed a write. */
function apart(): Pair {
  const pair = Pair.settled();
  pair.world.setLink(false);
  pair.world.request(0, Write, 40);
  pair.settle(3000);
  assert.deepEqual(pair.cluster.register.upToDate, ["aaaaaaaa"]);
  return pair;
}

Deno.test("a replica that is about to take over accepts no resync from the previous Primary", () => {
  // Breaks when the only member in the new record is Inconsistent.
  const pair = apart();
  const [, beta] = pair.world.nodes;
  const epoch = pair.cluster.register.epoch + 1;
  beta.volume!.handleCommand({ type: "mint", generation: "00000000000000ee", epoch });
  pair.world.setLink(true);
  pair.settle(1000, [0]);
  assert.equal(pair.superblock(1).inconsistent, false);
  assert.ok(beta.asks.some((ask) => ask.type === "minted" && ask.unfit === undefined));
  // The failover never happens, so beta accepts the previous Primary again after a timeout.
  pair.settle(8000);
  assert.equal(pair.cluster.register.upToDate.length, 2);
});

Deno.test("both a proposed and a chosen failover end the previous Primary's session", () => {
  for (const by of ["mint", "record"] as const) {
    const pair = Pair.settled();
    const [, beta] = pair.world.nodes;
    assert.equal(beta.report!.peers[0]!.connection, "Connected");
    const { epoch, version, generation } = pair.cluster.register;
    beta.volume!.handleCommand(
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

Deno.test("an Inconsistent replica reports that it is unfit to take over", () => {
  const pair = apart();
  const [, beta] = pair.world.nodes;
  // Hold back all data frames, so that the resync starts but cannot finish.
  pair.world.filter = (_, message) => !("kind" in message);
  pair.world.setLink(true);
  pair.settle(1500);
  assert.equal(pair.superblock(1).inconsistent, true);
  const epoch = pair.cluster.register.epoch + 1;
  const generation = "00000000000000ee";
  beta.volume!.handleCommand({ type: "mint", generation, epoch });
  pair.world.run(20);
  const minted = beta.asks.filter((ask) => ask.type === "minted");
  assert.deepEqual(minted, [{ type: "minted", generation, unfit: true }]);
});

Deno.test("a member that is removed while its JOIN is outstanding joins again", () => {
  // Breaks when JOINED clears the sole mark but no GROW follows, so that losing the witness freezes
  // the volume.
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
  // Remove beta, and keep that change from becoming durable on alpha until the first JOINED has
  // arrived.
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
  // Breaks when a forced promotion is forgotten, so that the other replica's data is overwritten
  // without consent.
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
  alpha.volume!.handleCommand({
    type: "promote",
    epoch,
    version: 0,
    lineage: "0123456789abcdef",
    record,
  });
  pair.world.run(100);
  assert.equal(alpha.report!.role, "Primary");
  assert.equal(pair.superblock(0).lineage, lineage);
});
