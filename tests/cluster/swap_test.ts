/** Voters before a swap meet what those after it have decided. */
import assert from "node:assert/strict";
import type { ClusterRecord } from "../../src/protocol/messages.ts";
import { handleAccept } from "../../src/cluster/register/acceptor.ts";
import { handlePromise, startRead } from "../../src/cluster/register/proposer.ts";
import { majorityIn } from "../../src/cluster/register/quorum.ts";
import { votersAfter } from "../../src/cluster/register/voter_swap.ts";
import { DEADTIME, makeConfig } from "./configs.ts";
import { World } from "./world.ts";

/** b, which knows the first record alone; the swap of w for v; and what was decided after that. */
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

Deno.test("a voter that holds what was decided after a swap does not go back to the swap", () => {
  // Breaks when the voters before complete it late: what was decided since would be gone.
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

Deno.test("who asks the voters before a swap and finds what came after it asks those after", () => {
  // Breaks when it completes that record by voters who have no say in it any more.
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

Deno.test("who finds the first record completes it, whichever nodes its own file names", () => {
  // Breaks when it asks the listed voters alone: none has accepted the record yet, so all refuse.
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
