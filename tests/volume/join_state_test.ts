/** Tests the state machine by which a replica joins the in-sync set. */
import assert from "node:assert/strict";
import fc from "fast-check";
import {
  type JoinEvent,
  joiningReplica,
  type JoinState,
  OUT,
  stepJoin,
} from "../../src/volume/join_state.ts";

const R = "replica";

function after(...events: JoinEvent[]): JoinState {
  return events.reduce(stepJoin, OUT);
}

const sent: JoinEvent = { type: "sent", replicaId: R, generation: "g" };
const joined: JoinEvent = { type: "joined" };
const asked: JoinEvent = { type: "asked", version: 5 };
const lost: JoinEvent = { type: "lost" };
const ended: JoinEvent = { type: "ended" };
const record = (version: number, ...upToDate: string[]): JoinEvent => ({
  type: "record",
  version,
  upToDate,
});

Deno.test("a join proceeds through JOIN, JOINED, GROW and a record that lists the replica", () => {
  assert.equal(after(sent).at, "joining");
  assert.equal(after(sent, joined).at, "stable");
  assert.equal(after(sent, joined, asked).at, "growing");
  assert.deepEqual(after(sent, joined, asked, record(6, "own", R)), OUT);
});

Deno.test("a lost session cancels a join unless GROW has been requested", () => {
  assert.deepEqual(after(sent, lost), OUT);
  assert.deepEqual(after(sent, joined, lost), OUT);
  assert.equal(joiningReplica(after(sent, joined, asked, lost)), R);
  assert.equal(
    joiningReplica(after(sent, joined, asked, lost, record(5, "own"))),
    R,
    "nothing newer",
  );
  assert.deepEqual(after(sent, joined, asked, lost, record(6, "own")), OUT);
  const again = after(sent, joined, asked, lost, sent, lost);
  assert.equal(joiningReplica(again), R, "another JOIN does not resolve the GROW");
});

Deno.test("a JOIN that only renews a member's generation does not lead to a GROW", () => {
  const renewing = after({ type: "sent", replicaId: null, generation: "g" });
  assert.equal(joiningReplica(renewing), null);
  assert.deepEqual(stepJoin(renewing, joined), OUT);
  // The earlier GROW was rejected while a new JOIN was outstanding, so its JOINED must not lead to
  // a GROW.
  assert.equal(after(sent, joined, asked, lost, sent, record(6, "own")).at, "renewing");
});

Deno.test("in any sequence of events, writes wait for a replica whose GROW may still be chosen", () => {
  const versions = fc.nat(12);
  const events = fc.oneof(
    fc.constantFrom(sent, joined, lost, lost, ended),
    versions.map((version): JoinEvent => ({ type: "asked", version })),
    versions.map((version) => record(version, "own")),
    versions.map((version) => record(version, "own", R)),
  );
  fc.assert(fc.property(fc.array(events, { maxLength: 30 }), (all) => {
    let state: JoinState = OUT;
    let open: number | null = null;
    for (const event of all) {
      const before = state;
      state = stepJoin(state, event);
      const wasAsked = event.type === "asked" &&
        (before.at === "stable" || before.at === "growing");
      if (wasAsked) open = event.version;
      if (event.type === "ended") open = null;
      if (event.type === "record") {
        if (event.upToDate.includes(R) || open !== null && event.version > open) open = null;
      }
      if (open !== null) assert.equal(joiningReplica(state), R);
      if (state.at === "stable" || state.at === "growing") assert.notEqual(event.type, "lost");
    }
  }));
});
