/** The addresses that a link learns, and those that it must not learn. */
import assert from "node:assert/strict";
import { PeerAddresses } from "../../src/agent/links/peer_addresses.ts";
import { LinkMemory } from "../../src/agent/state/link_memory.ts";

const at = (host: string) => ({ host, port: 6940 });

function peer(proven?: string) {
  const addresses = new PeerAddresses(proven ? at(proven) : null);
  addresses.lifetime = 1000;
  addresses.configure([at("file")]);
  return {
    hear: (now: number, host: string, seq: number, isConfirmed = true, incarnation = 1) =>
      addresses.hear({ source: at(host), seq, isConfirmed, incarnation }, now),
    targets: (now: number) => addresses.destinations(now).map(({ host }) => host).join(" "),
  };
}

Deno.test("a peer that sends from its configured address gets each packet once", () => {
  const { hear, targets } = peer();
  hear(0, "file", 1);
  assert.equal(targets(0), "file");
});

Deno.test("a new public address is used at once, and the old one is given up later", () => {
  const { hear, targets } = peer();
  hear(0, "old", 9);
  hear(200, "new", 1, true, 2);
  assert.equal(targets(200), "file old new");
  hear(1100, "new", 2, true, 2);
  assert.equal(targets(1e9), "file new");
});

Deno.test("a replayed heartbeat adds no destination, even after a long silence", () => {
  const { hear, targets } = peer();
  hear(0, "nat", 5);
  for (const now of [1, 1e6]) {
    for (const seq of [4, 5]) hear(now, "replay", seq);
    assert.equal(targets(now), "file nat");
  }
});

Deno.test("copies that overtake every heartbeat do not displace the real source", () => {
  const { hear, targets } = peer();
  hear(0, "nat", 1);
  for (let seq = 2; seq < 50; seq++) {
    hear(100 * seq, `copy${seq % 7}`, seq);
    hear(100 * seq, "nat", seq);
    assert.match(targets(100 * seq), /^file nat( \w+){1,3}$/);
  }
  assert.equal(targets(1e9), "file nat");
});

Deno.test("a heartbeat from before this agent's start is answered only briefly", () => {
  const { hear, targets } = peer("stored");
  hear(0, "unproven", 5, false);
  assert.equal(targets(999), "file stored unproven");
  hear(999, "unproven", 5, false);
  assert.equal(targets(1000), "file stored");
});

Deno.test("what a link has learned survives a restart, and a damaged file is ignored", async () => {
  const directory = Deno.makeTempDirSync();
  try {
    for (const damaged of ["", "null", '{"addresses":5}']) {
      Deno.writeTextFileSync(`${directory}/links`, damaged);
      const first = new LinkMemory(directory);
      first.setAddress("a", at("2001:db8::1"));
      await first.close();
      const next = new LinkMemory(directory);
      const { unencrypted } = JSON.parse(Deno.readTextFileSync(`${directory}/links`));
      assert.deepEqual(unencrypted, [], "0.6.0 requires this key after a rollback");
      assert.deepEqual([next.address("a"), next.address("b")], [at("2001:db8::1"), null]);
    }
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
});
