/**
 * The single rule by which voters change. The target is the set of nodes in the current
 * configuration, each with the voter ID that it reports. The leader moves towards the target one
 * step at a time: it adds a voter, removes one, or replaces one. A node that lost its state, a node
 * that a new era left behind and a node that a push added all join in this way.
 * `tests/cluster/voter_change_model_test.ts` checks the conditions of a step.
 */
import type { ClusterRecord, Voter } from "../../protocol/messages.ts";
import { protocolMismatch } from "../../protocol/versions.ts";
import { answersNeeded, isHolder } from "../register/blank_voters.ts";
import { isHeard, reportedVoterId } from "../register/electorate.ts";
import { ensureReadSince } from "../register/proposer.ts";
import { majorityOf, voteOf } from "../register/quorum.ts";
import { formerOf } from "../register/voter_swap.ts";
import { longestWindow, newcomerWindow } from "../register/windows.ts";
import { type ClusterState, logEvent, type ReadonlyState } from "../state/cluster_state.ts";
import { fencesForQuorum, needsMajority } from "../state/quorum_policy.ts";
import type { Change } from "../state/register_state.ts";
import { isPairReady } from "./pair_growth.ts";

/** One change of the list. A voter that lost its state is in both, with its old and its new id. */
interface Step {
  readonly comes?: Voter | undefined;
  readonly goes?: Voter | undefined;
}

/**
 * The next change of the voters; null: none is needed, or it must wait.
 *
 * @param knownAt when the record became known
 */
export function changeOfVoters(
  state: ClusterState,
  record: ClusterRecord,
  knownAt: number,
): Change | null {
  const step = nextStep(state, record);
  if (step === null || !staysReadable(state, record, step)) return null;
  if (!outlastsLeases(state, step, knownAt)) return null;
  if (!readGroupsSince(state, knownAt)) return null;
  // The only voter of an era remains solo until its peer has caught up, as it would after a fence.
  const staysSolo = fencesForQuorum(state.config) && record.voters.length === 1;
  const value = { ...recordAfter(record, step), ...(staysSolo && { solo: state.self.node }) };
  const draft = () => {
    noteStep(state, record, step);
    return { proposal: { value }, mints: [] };
  };
  const change = { purpose: "change-voter", baseVersion: record.version, draft };
  if (!growsPair(record, step)) return change;
  // The peer may begin to decide alone while its promise is delayed.
  const mayAccept = () => isPairReady(state, record);
  return mayAccept() ? { ...change, mayAccept } : null;
}

/** Whether the step adds a third voter that a push has introduced, and not one that rejoins. */
function growsPair({ voters, dropped }: ClusterRecord, { comes, goes }: Step): boolean {
  return voters.length === 2 && comes !== undefined && goes === undefined &&
    !dropped?.includes(comes.node);
}

/**
 * A lease may rest on an earlier list. A new voter waits for its end before it lets a group be taken.
 * Without a new voter, the step has to wait.
 */
function outlastsLeases(state: ReadonlyState, { comes }: Step, knownAt: number): boolean {
  const longest = longestWindow(state);
  if (comes === undefined) return state.now - knownAt >= newcomerWindow(state, longest);
  const { timing, deadtime } = state.membership.peers.get(comes.node)!.heartbeat!;
  return longest <= newcomerWindow(state, timing?.window ?? deadtime);
}

/** The nodes that are to vote. Only a push changes their names, and none does in a complete pair. */
function targetNodes({ pushed }: ReadonlyState, record: ClusterRecord): readonly string[] {
  const listed = record.voters.map(({ node }) => node);
  const isPair = !needsMajority(pushed) && listed.length === 2;
  if (isPair || record.solo !== undefined) return listed;
  return record.config === pushed.hash
    ? pushed.nodes.map(({ name }) => name)
    : [...listed, ...record.dropped ?? []];
}

function nextStep(state: ReadonlyState, record: ClusterRecord): Step | null {
  const { voters } = record;
  for (const goes of voters) {
    const comes = newVoterOn(state, record, goes.node);
    if (comes !== undefined) return { comes, goes };
  }
  const target = targetNodes(state, record);
  const absent = target.filter((name) => !voters.some(({ node }) => node === name));
  const comes = absent.map((node) => newVoterOn(state, record, node)).find(Boolean);
  const extra = voters.filter(({ node }) => !target.includes(node));
  const silent = extra.find((voter) => !isHeard(state, voter));
  // An odd list that exchanged a working voter for a blank one would not survive one more failure:
  // the new voter joins first. An even list survives as many failures with one voter less.
  const isEven = voters.length % 2 === 0 && voters.length > 2;
  const mayGo = isEven || absent.length === 0;
  const goes = mayGo ? silent ?? extra[0] : comes && silent;
  return comes || goes ? { comes, goes } : null;
}

/** The voter on a node, if it is not listed and may join now. */
function newVoterOn(state: ReadonlyState, record: ClusterRecord, node: string): Voter | undefined {
  const peer = state.membership.peers.get(node);
  const voterId = reportedVoterId(state, node);
  if (!peer?.heartbeat || voterId === null || voteOf(record.voters, node, voterId)) return;
  const { era = 0, heard, holds, configHash, phase, speaks } = peer.heartbeat;
  const isListed = record.voters.some((voter) => voter.node === node);
  // A longer list may need its vote, so what was heard before the quorum came says too little: the node
  // may have failed together with those for which an era was forced.
  const since = Math.max(peer.aliveSince, isListed ? -Infinity : state.quorumSince ?? state.now);
  const isSteady = peer.liveness === "alive" && state.now - since >= state.timing.deadtime;
  if (!isSteady || phase === "stopping" || protocolMismatch(record, speaks) !== null) return;
  if (era > (record.era ?? 0)) return;
  // It would miss the record that lists it, and the values that follow.
  const hearsNow = heard[state.self.node]?.incarnation === state.self.incarnation &&
    state.now - peer.answeredAt < state.timing.warntime;
  if (!hearsNow) return;
  if (isListed) return { node, voterId };
  // Values from an earlier time as a voter could outvote newer ones. Those of a past era are discarded.
  const isClean = holds === 0 || era < (record.era ?? 0);
  const isExpected = record.dropped?.includes(node) || configHash === record.config;
  return isClean && isExpected ? { node, voterId } : undefined;
}

/** Whether the voters that are heard can read every register after the step, while the new one is blank. */
function staysReadable(state: ReadonlyState, { voters }: ClusterRecord, step: Step): boolean {
  const stay = voters.filter((voter) => voter !== step.goes);
  const heard = stay.filter((voter) => isHeard(state, voter));
  const filled = heard.filter((voter) => hasRegisters(state, voter)).length;
  // Keep a working voter until every blank voter holds the records, so that the cluster still
  // survives a failure.
  if (step.goes && isHeard(state, step.goes) && filled < heard.length) return false;
  const blank = step.comes === undefined ? 0 : 1;
  const size = stay.length + blank;
  return filled >= majorityOf(size) || filled + blank >= answersNeeded(size);
}

/**
 * A new voter does not hear the voter that it replaces, so it may be unable to find out that a register
 * is empty. It may lack as many registers as the leader knows to be empty.
 */
function hasRegisters(state: ReadonlyState, voter: Voter): boolean {
  const { holds, lacks = 0 } = state.membership.peers.get(voter.node)?.heartbeat ?? {};
  const empty = [...state.registers.values()].filter(({ known }) => known?.record === null);
  return isHolder(state, voter) ||
    lacks <= empty.length && holds === state.acceptor.accepted.size - 1;
}

/**
 * Whether every group's register has been read under the present list, so that a majority of this list
 * holds each value. Asks for the reads that are missing.
 */
function readGroupsSince(state: ClusterState, since: number): boolean {
  const registers = [...state.groups.values()].map(({ register }) =>
    state.registers.get(register)!
  );
  return registers.filter((register) => !ensureReadSince(register, since)).length === 0;
}

function recordAfter(record: ClusterRecord, { comes, goes }: Step): ClusterRecord {
  const { former: _settled, dropped = [], ...rest } = record;
  const voters = comes !== undefined && comes.node === goes?.node
    ? record.voters.map((voter) => voter === goes ? comes : voter)
    : [...record.voters.filter((voter) => voter !== goes), ...comes ? [comes] : []];
  // Either of two voters may have a file in which it can decide alone, even after a forced quorum.
  const isThird = record.voters.length === 2 && voters.length === 3;
  const former = isThird ? record.voters : formerOf(record, voters);
  const outside = dropped.filter((node) => node !== comes?.node);
  return {
    ...rest,
    version: record.version + 1,
    votersVersion: record.votersVersion + 1,
    voters,
    ...(former !== undefined && { former }),
    ...(outside.length > 0 && { dropped: outside }),
  };
}

function noteStep(state: ClusterState, record: ClusterRecord, { comes, goes }: Step): void {
  const known = { votersVersion: record.votersVersion + 1 };
  if (comes !== undefined && comes.node === goes?.node) {
    const { node, voterId } = comes;
    const text = `${node} lost its cluster state and is being readmitted as a voter`;
    const ids = { before: goes.voterId, now: voterId, ...known };
    return logEvent(state, "warning", "admit-voter", text, ids, { node });
  }
  if (comes !== undefined && goes === undefined && record.dropped?.includes(comes.node)) {
    const text = `${comes.node} is reachable again and is being readmitted as a voter`;
    return logEvent(state, "warning", "admit-voter", text, known, { node: comes.node });
  }
  const change = comes === undefined
    ? `${goes!.node} is being removed from the voters`
    : goes === undefined
    ? `${comes.node} is being added to the voters`
    : `${comes.node} is replacing ${goes.node} as a voter`;
  logEvent(
    state,
    "info",
    "change-voter",
    `${change}, as the pushed configuration specifies`,
    known,
  );
}
