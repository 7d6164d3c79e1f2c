/** The decisions about an eligible node that may never take the group. */
import assert from "node:assert/strict";
import { decide } from "../../src/cluster/ownership/decide.ts";
import { makeConfig } from "./configs.ts";
import { factsAbout, STABLE } from "./decisions.ts";

const DOUBTS = [{ cutOff: true }, { lacksGroup: true }];
const lost = [{ name: "eth0", fault: "no-carrier" }];
const UNPLUGGED = { network: { lost, isSteady: false, outlasts: true } };
const CONNECTED = { network: { lost: [], isSteady: true, outlasts: true } };

/** Returns the decision of node b. */
function decision(a: object, b: object, change: object): string {
  const { action, why } = decide({
    group: makeConfig().groups[0]!,
    volumes: [],
    self: { node: "b", incarnation: 1 },
    nodes: [factsAbout("a", a), factsAbout("b", b), factsAbout("w", {})],
    record: { version: 9, epoch: 3, owner: null, volumes: {} },
    ...STABLE,
    ...change,
  } as never);
  return `${action} ${why.rule}`;
}

Deno.test("a disconnected node waits long only for a better node that can take the group", () => {
  const afterOneTurn = { waitedFor: STABLE.delayPerRank };
  assert.equal(decision(CONNECTED, UNPLUGGED, afterOneTurn), "wait after-you");
  for (const doubt of DOUBTS) {
    const better = { ...CONNECTED, ...doubt };
    assert.equal(decision(better, UNPLUGGED, { waitedFor: 0 }), "wait after-you");
    assert.equal(decision(better, UNPLUGGED, afterOneTurn), "take take");
  }
});

Deno.test("a running group is not stopped for a node that may never take it", () => {
  // Breaks when the owner releases the group, takes it back, and releases it again.
  const record = { version: 9, epoch: 3, owner: { node: "b", incarnation: 1 }, volumes: {} };
  const owned = { record, serving: true, freeFor: null };
  assert.equal(decision(CONNECTED, UNPLUGGED, owned), "release network-lost");
  for (const doubt of DOUBTS) {
    assert.equal(decision({ ...CONNECTED, ...doubt }, UNPLUGGED, owned), "none serving");
  }
});

Deno.test("a banned node retries a group if the only eligible node may never take it", () => {
  const banned = { failed: { reason: "exit 1", count: 1, againIn: 600_000, retryIn: 0 } };
  const afterOneTurn = { waitedFor: STABLE.delayPerRank };
  assert.equal(decision({}, banned, afterOneTurn), "wait other-takes");
  for (const doubt of DOUBTS) assert.equal(decision(doubt, banned, afterOneTurn), "take take");
});
