import assert from "node:assert/strict";
import type { ClusterRecord, VoterLogRecord } from "../../src/protocol/messages.ts";
import { copiedVoter, votedLog } from "../../src/cluster/voters/copied_voter.ts";

const BALLOT = { n: 1, node: "a", incarnation: 1 };
const NODES = [{ name: "a" }, { name: "b" }];

function log(...voters: ClusterRecord["voters"]): VoterLogRecord[] {
  const value: ClusterRecord = {
    version: 1,
    voters,
    votersVersion: 1,
    lineage: "x",
    standby: [],
    maintenance: false,
  };
  return [
    { kind: "identity", voterId: "1" },
    { kind: "accept", register: "cluster", ballot: BALLOT, proposal: { value } },
  ];
}

Deno.test("a voter log whose ID belongs to another configured node is detected as a copy", () => {
  const a = log({ node: "a", voterId: "1" }, { node: "b", voterId: "2" });
  assert.equal(copiedVoter(a, "a", NODES), null);
  assert.match(copiedVoter(a, "b", NODES)!, /a copy of the state of a$/);
  assert.equal(copiedVoter(a, "c", [{ name: "b" }, { name: "c" }]), null, "a was renamed to c");
  assert.equal(copiedVoter([], "b", NODES), null);
  // All machines were cloned from one image, so the first record lists the same ID for both.
  const same = log({ node: "a", voterId: "1" }, { node: "b", voterId: "1" });
  assert.equal(copiedVoter(same, "b", NODES), null);
});

Deno.test("a voter ID is discarded if its log contains no vote", () => {
  assert.deepEqual(votedLog([{ kind: "identity", voterId: "1" }]), []);
  assert.equal(votedLog(log()).length, 2);
});
