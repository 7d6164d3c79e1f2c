/**
 * Tests requests under the voter list from before a swap, when the new list has already chosen
 * further records.
 */
import assert from "node:assert/strict";
import type { ClusterRecord } from "../../src/protocol/messages.ts";
import { handleAccept } from "../../src/cluster/register/acceptor.ts";
import { handlePromise, startRead } from "../../src/cluster/register/proposer.ts";
import { majorityIn } from "../../src/cluster/register/quorum.ts";
import { votersAfter } from "../../src/cluster/register/voter_swap.ts";
import { DEADTIME, makeConfig } from "./configs.ts";
import { World } from "./world.ts";

/**
 * Returns the state of b, which knows only the first record, a record that replaces w with v, and a
 * later record.
 */
function swapped() {
  const world = new World({ config: makeConfig() });
  world.startAll();
  world.until("a serves", () => world.owner() === "a", 5 * DEADTIME);
  world.run(4 * DEADTIME);
  const state = world.node("b").state!;
  const { ballot, proposal } = state.acceptor.accepted.get("cluster")!;
  const first = proposal.value as ClusterRecord;
  const version = first.version + 1;
  const voters = first.voters.map((one) => one.node === "w" ? { node: "v", voterId: "v-1" } : one);
  const swap = { ...first, version, votersVersion: 2, voters, former: first.voters };
  const { former: _settled, ...rest } = swap;
  const later: ClusterRecord = { ...rest, version: version + 1, maintenance: true };
  return { state, ballot, first, swap, later };
}

Deno.test("a late ACCEPT for a swap does not overwrite a later record", () => {
  // Breaks when the former voters complete the swap late and so erase later decisions.
  const { state, ballot, swap, later } = swapped();
  const { accepted } = state.acceptor;
  accepted.set("cluster", { ballot, proposal: { value: later } });
  handleAccept(state, "a", {
    type: "ACCEPT",
    register: "cluster",
    votersVersion: 1,
    ballot: { ...ballot, n: ballot.n + 100 },
    proposal: { value: swap },
  });
  assert.equal(accepted.get("cluster")!.proposal.value, later);
});

Deno.test("a reader that finds a record from after a swap restarts with the new voters", () => {
  // Breaks when the reader completes that record with the former voters, whose votes no longer
  // count.
  const { state, ballot, first, later } = swapped();
  const register = state.registers.get("cluster")!;
  startRead(state, register, majorityIn(first));
  const asked = register.attempt!.ballot;
  for (const { node, voterId } of first.voters.filter((voter) => voter.node !== "b")) {
    const found = { ballot, proposal: { value: later } };
    handlePromise(state, node, {
      type: "PROMISE",
      register: "cluster",
      ballot: asked,
      voterId,
      accepted: found,
    });
  }
  assert.deepEqual(register.attempt!.electorate, majorityIn(later));
  assert.equal(register.attempt!.phase, "prepare");
});

Deno.test("the first record is not mistaken for a swap if the reader's configuration has different nodes", () => {
  // Breaks when the reader asks only the listed voters, which all refuse because none has accepted
  // the record yet.
  const voters = (...nodes: string[]) => nodes.map((node) => ({ node, voterId: `${node}-1` }));
  const value: ClusterRecord = {
    version: 1,
    voters: voters("a", "b", "w"),
    votersVersion: 1,
    lineage: "l",
    standby: [],
    maintenance: false,
  };
  const found = { ballot: { n: 1, node: "a", incarnation: 1 }, proposal: { value } };
  const asked = voters("a", "b", "v");
  assert.equal(votersAfter({ voters: asked, votersVersion: 0, needed: 3 }, found), null);
  const later = { ...found, proposal: { value: { ...value, version: 5, votersVersion: 3 } } };
  const after = votersAfter({ voters: asked, votersVersion: 2, needed: 2 }, later);
  assert.deepEqual(after, { voters: value.voters, votersVersion: 3, needed: 2 });
});
