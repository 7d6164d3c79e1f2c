/**
 * The voter: a CASPaxos acceptor (Rystsov 2018) for every register. In addition, it refuses to take
 * a group away from a node if it granted the group to any agent process of that node less than
 * `deadtime` ago.
 *
 * Every answer is made durable first: the `persist` effect precedes the answer. The refusal is
 * based on what the message states (`takes`), not on this voter's older record. It is checked at
 * every ACCEPT, even when a reader completes another proposer's value.
 */
import { compareBallots, sameIncarnation } from "../../protocol/ballot.ts";
import type {
  Accept,
  Ballot,
  Grant,
  GroupRecord,
  Heartbeat,
  NodeIncarnation,
  Prepare,
  Proposal,
  Refused,
  RegisterName,
  Takes,
  VoterLogRecord,
} from "../../protocol/messages.ts";
import { type Acceptor, forgetGroupValues, setAccepted } from "../state/acceptor_state.ts";
import {
  type ClusterState,
  emit,
  groupOfRegister,
  groupRegister,
  isClusterRecord,
  knownCluster,
  type ReadonlyState,
  requestHeartbeat,
  sendingTime,
  sendTo,
} from "../state/cluster_state.ts";
import { resetRegister } from "../state/register_state.ts";
import { isFilled } from "./blank_voters.ts";
import { isEraSuperseded, ownEra } from "./era.ts";
import { reserve } from "./reservations.ts";
import { tallyAcceptance } from "./learner.ts";
import { acceptedCluster, acceptedGroup, isListed } from "./own_voter.ts";
import {
  closeWindows,
  createHold,
  openWindow,
  prepareWindow,
  refusalLasts,
  refuseAsNewcomer,
  refusesTakes,
} from "./windows.ts";
import { reserveForSuccessor } from "./reserved_ballot.ts";

/**
 * Rebuilds the voter's state from its log. An empty log creates a new voter with the ID `freshId`.
 */
export function createAcceptor(
  log: readonly VoterLogRecord[],
  freshId: string,
  restartedUntil: number,
  hold = createHold(0, 0, 0),
): Acceptor {
  let voterId: string | null = null;
  const promised: Acceptor["promised"] = new Map();
  const accepted: Acceptor["accepted"] = new Map();
  const volumeRegisters: Acceptor["volumeRegisters"] = new Map();
  const eras = new Map<RegisterName, number | undefined>();
  for (const record of log) {
    if (record.kind === "identity") {
      voterId = record.voterId;
      continue;
    }
    const { register, ballot } = record;
    const before = promised.get(register);
    const overtaken = before !== undefined && compareBallots(ballot, before) < 0;
    const held = accepted.get(register)?.proposal.value;
    if (overtaken && !(record.kind === "accept" && isOfLaterEra(record.proposal.value, held))) {
      throw new Error(
        `voter.log is damaged: the votes for ${register} are out of order (${ballot.n} after ` +
          `${before.n}). Move voter.log and voter.mark out of the state directory; the other ` +
          "nodes will then readmit the node",
      );
    }
    if (!overtaken) promised.set(register, ballot);
    if (record.kind !== "accept") continue;
    setAccepted({ accepted, volumeRegisters }, register, { ballot, proposal: record.proposal });
    eras.set(register, record.era);
  }
  const cluster = accepted.get("cluster")?.proposal.value;
  const era = cluster !== undefined && isClusterRecord(cluster) ? cluster.era : undefined;
  for (const [register, its] of eras) {
    if (register !== "cluster" && its !== era) accepted.delete(register);
  }
  if (voterId === null && log.length > 0) {
    throw new Error(
      "voter.log is damaged: it contains no voter ID. Move voter.log and voter.mark out of the " +
        "state directory; the other nodes will then readmit the node",
    );
  }
  voterId ??= freshId;
  return {
    voterId,
    promised,
    accepted,
    volumeRegisters,
    restartedUntil,
    hold,
    granted: new Map(),
    windows: new Map(),
    reservations: [],
  };
}

/**
 * Whether `value` is a cluster record of a later era than `held`. Earlier promises do not block
 * such a record.
 */
function isOfLaterEra(value: Proposal["value"], held: Proposal["value"] | undefined): boolean {
  if (!isClusterRecord(value)) return false;
  return (value.era ?? 0) > (held !== undefined && isClusterRecord(held) ? held.era ?? 0 : 0);
}

/**
 * Whether this voter answers a request that assumes the given version of the voter list.
 *
 * For a group's register, the version must equal the voter's own. The `cluster` register carries
 * the changes of the list, so it also accepts a newer version, from which the voter learns, and the
 * previous version until the change is known to be chosen. Version 0 is used for the first record,
 * which all nodes must accept.
 */
function mayAnswer(
  state: ReadonlyState,
  register: RegisterName,
  { votersVersion, era = 0 }: VoterListId,
): boolean {
  const record = acceptedCluster(state.acceptor);
  const own = record?.votersVersion ?? 0;
  const ownEra = record?.era ?? 0;
  // A voter learns of a newer era through the `cluster` register. Promises from its old era do not
  // apply there.
  if (era !== ownEra) return register === "cluster" && era > ownEra;
  if (register !== "cluster") return votersVersion === own && isListed(state);
  if (votersVersion === 0) return record === null || record.version === 1;
  const chosen = knownCluster(state)?.votersVersion ?? 0;
  return votersVersion >= Math.max(chosen, own - 1);
}

/** Identifies the voter list that a request assumes. */
interface VoterListId {
  readonly votersVersion: number;
  readonly era?: number;
}

/**
 * Whether an ACCEPT under an earlier voter list would replace this voter's record with an older
 * one. See `voter_swap.ts`.
 */
function isOutdated(state: ReadonlyState, { votersVersion, era = 0, proposal }: Accept): boolean {
  const held = acceptedCluster(state.acceptor);
  return held !== null && era === (held.era ?? 0) && votersVersion < held.votersVersion &&
    proposal.value.version < held.version;
}

/**
 * Whether this voter may promise. It must be in the voter list, except for the first cluster record
 * or a newer era.
 */
function mayPromise(state: ReadonlyState, register: RegisterName, under: VoterListId): boolean {
  return mayAnswer(state, register, under) &&
    (register !== "cluster" || under.votersVersion === 0 || isNews(state, under) ||
      isListed(state));
}

/** Whether a request belongs to a newer era than this voter's. */
function isNews(state: ReadonlyState, { era = 0 }: VoterListId): boolean {
  return era > (acceptedCluster(state.acceptor)?.era ?? 0);
}

/** Answers a PREPARE with PROMISE or REFUSED. */
export function handlePrepare(state: ClusterState, from: string, message: Prepare): void {
  const { acceptor } = state;
  const { register, ballot } = message;
  const refuse = refuser(state, from, register, ballot, "PREPARE");
  if (!mayPromise(state, register, message)) return refuse("votersVersion");
  const promised = acceptor.promised.get(register);
  const order = promised ? compareBallots(ballot, promised) : 1;
  if (order < 0) return refuse("ballot", promised);
  if (message.takes) {
    const why = refusesTakes(state, register, message.takes, ballot.node);
    if (why) return refuse(why, undefined, message.takes);
  }
  if (order > 0) promise(state, register, ballot);
  // This voter has certainly accepted nothing in a newer era, so it can promise without a value.
  const news = isNews(state, message);
  const accepted = news ? undefined : acceptor.accepted.get(register);
  const mayBeNew = !accepted && !news && message.votersVersion > 1 && !isFilled(state);
  if (mayBeNew) return refuse("noState");
  sendTo(state, from, {
    type: "PROMISE",
    register,
    ballot,
    voterId: acceptor.voterId,
    ...(accepted ? { accepted } : {}),
  });
}

function promise(state: ClusterState, register: RegisterName, ballot: Ballot): void {
  emit(state, { type: "persist", record: { kind: "promise", register, ballot } });
  state.acceptor.promised.set(register, ballot);
}

/** Answers an ACCEPT with ACCEPTED or REFUSED. */
export function handleAccept(state: ClusterState, from: string, message: Accept): void {
  const { acceptor } = state;
  const { register, ballot, proposal } = message;
  const refuse = refuser(state, from, register, ballot, "ACCEPT");
  if (!mayAnswer(state, register, message) || isOutdated(state, message)) {
    return refuse("votersVersion");
  }
  const promised = acceptor.promised.get(register);
  const before = acceptor.accepted.get(register);
  const again = before !== undefined && compareBallots(ballot, before.ballot) === 0;
  // A promise from an earlier era may have a much higher ballot, but it does not apply to a later
  // era.
  const overtaken = promised !== undefined && compareBallots(ballot, promised) < 0;
  if (overtaken && !again && !isOfLaterEra(proposal.value, before?.proposal.value)) {
    return refuse("ballot", promised);
  }
  if (!again) {
    const { value, takes } = proposal;
    if (takes && !isClusterRecord(value)) {
      const why = refusesTakes(state, register, takes, value.owner?.node ?? "");
      if (why) return refuse(why, undefined, takes);
    }
    const era = acceptedCluster(acceptor)?.era;
    const record = { kind: "accept", register, ballot, proposal } as const;
    const tagged = isClusterRecord(value) || era === undefined ? record : { ...record, era };
    emit(state, { type: "persist", record: tagged });
    const wasListed = isListed(state);
    if (!overtaken) acceptor.promised.set(register, ballot);
    setAccepted(acceptor, register, { ballot, proposal });
    const isNews = isClusterRecord(value) && value.votersVersion > 1;
    if (isNews && !wasListed && isListed(state)) refuseAsNewcomer(state);
    if (!isClusterRecord(value)) afterAccept(state, register, ballot, value);
    else if (value.era !== era) forgetEra(state);
    const next = reserveForSuccessor(state, message);
    if (next !== null) promise(state, register, next);
  }
  const accepted = { type: "ACCEPTED", register, ballot, voterId: acceptor.voterId } as const;
  sendTo(state, from, accepted);
  for (const node of learners(state, register)) if (node !== from) sendTo(state, node, accepted);
  tallyAcceptance(state, state.self.node, accepted, message.votersVersion);
}

/**
 * Returns the other nodes that receive ACCEPTED. They learn the chosen value as early as the
 * proposer, and so they need no read, which could interrupt the next change.
 */
function learners(state: ReadonlyState, register: RegisterName): Iterable<string> {
  return groupOfRegister(state, register) ? state.membership.peers.keys() : [];
}

/**
 * Updates the grants after a group record was accepted. An accepted take counts as a grant to the
 * new owner, replaces any other grant and opens the refusal window.
 */
function afterAccept(
  state: ClusterState,
  register: RegisterName,
  ballot: Ballot,
  value: GroupRecord,
): void {
  const group = register.slice("group:".length);
  const { granted } = state.acceptor;
  const { owner, epoch } = value;
  const grant = granted.get(group)?.grant;
  if (grant && !(owner && sameIncarnation(grant, owner) && grant.epoch === epoch)) {
    if (owner === null || owner.node === grant.node) granted.delete(group);
  }
  // A window outlasts its grant, because only a release proves that nothing runs under that lease.
  if (owner === null) closeWindows(state, group);
  if (owner && sameIncarnation(ballot, owner)) {
    const same = grant && sameIncarnation(grant, owner) && grant.epoch === epoch;
    granted.set(group, { grant: same ? grant : { ...owner, epoch, seq: 0 }, at: state.now });
    openWindow(state, group, owner, state.timing.deadtime);
  }
}

function refuser(
  state: ClusterState,
  to: string,
  register: RegisterName,
  ballot: Ballot,
  phase: Refused["phase"],
): (why: Refused["why"], promised?: Ballot, takes?: Takes) => void {
  return (why, promised, takes) => {
    const votersVersion = acceptedCluster(state.acceptor)?.votersVersion ?? 0;
    const group = register.slice("group:".length);
    sendTo(state, to, {
      type: "REFUSED",
      register,
      ballot,
      phase,
      why,
      votersVersion,
      ...(promised ? { promised } : {}),
      ...(takes ? { waitMs: Math.ceil(refusalLasts(state, group, takes)) } : {}),
    });
  };
}

/**
 * Grants the leases that a heartbeat requests, if its sender and epoch match the newest accepted
 * record. The heartbeat must echo a frame that this voter sent within `warntime`, because an owner
 * that receives nothing must not block other nodes.
 */
export function grantRequestedLeases(
  state: ClusterState,
  owner: NodeIncarnation,
  seq: number,
  heartbeat: Heartbeat,
): void {
  if ((heartbeat.era ?? 0) !== ownEra(state) || isEraSuperseded(state)) return;
  const echo = heartbeat.heard[state.self.node];
  const sent = echo?.incarnation === state.self.incarnation ? sendingTime(state, echo.seq) : null;
  if (sent === null || state.now - sent > state.timing.warntime) return;
  for (const [group, epoch] of Object.entries(heartbeat.asks)) {
    grant(state, group, owner, epoch, seq, prepareWindow(state, heartbeat.hold));
    // A voter that has missed a take grants nothing yet. It still learns which file the owner runs,
    // or it would reserve the resources of an earlier file for as long as that node is unreachable.
    const accepted = acceptedGroup(state.acceptor, groupRegister(group));
    if (accepted && accepted.epoch < epoch) reserve(state, group, owner.node, 0);
    // Answer immediately, because a hold runs from the time of the request and the restart needs
    // nearly all of it.
    if (heartbeat.hold !== undefined && state.restart === null) requestHeartbeat(state);
  }
}

/**
 * Grants one lease request and returns whether it was granted. The local node's requests pass the
 * same checks.
 */
export function grant(
  state: ClusterState,
  group: string,
  owner: NodeIncarnation,
  epoch: number,
  seq: number,
  window: number,
): boolean {
  const { acceptor, now } = state;
  if (!isListed(state) || !isAcceptedOwner(state, group, owner, epoch)) return false;
  const { node, incarnation } = owner;
  // Answer immediately. After so long without a grant, the owner may be waiting with its addresses
  // removed.
  const before = acceptor.granted.get(group);
  if (!before || now - before.at >= state.timing.warntime) requestHeartbeat(state);
  acceptor.granted.set(group, { grant: { node, incarnation, epoch, seq, window }, at: now });
  openWindow(state, group, owner, window);
  return true;
}

/**
 * Returns the grants to report in a heartbeat, which are those that can still extend a peer's
 * lease.
 */
export function statedGrants(state: ReadonlyState): Record<string, Grant> {
  const grants: Record<string, Grant> = {};
  for (const [group, { grant, at }] of state.acceptor.granted) {
    if (grant.seq === 0 || state.now - at >= state.timing.deadtime) continue;
    if (grant.node === state.self.node) continue;
    // Reporting a grant after accepting another node's take would renew a lease that has been taken
    // away.
    if (isAcceptedOwner(state, group, grant, grant.epoch)) grants[group] = grant;
  }
  return grants;
}

/** Whether the newest record that this voter has accepted names this run and epoch. */
function isAcceptedOwner(
  state: ReadonlyState,
  group: string,
  run: NodeIncarnation,
  epoch: number,
): boolean {
  const record = acceptedGroup(state.acceptor, groupRegister(group));
  return record?.epoch === epoch && sameIncarnation(record.owner, run);
}

/** Discards the values, grants and proposals of the previous era. Promises remain. */
export function forgetEra(state: ClusterState): void {
  forgetGroupValues(state.acceptor);
  state.acceptor.granted.clear();
  closeWindows(state);
  for (const register of state.registers.values()) resetRegister(register);
}

/** Accepts a first record of an era that this node begins. No other voter takes part. */
export function acceptUnilaterally(
  { acceptor }: ClusterState,
  register: RegisterName,
  ballot: Ballot,
  proposal: Proposal,
): void {
  acceptor.promised.set(register, ballot);
  setAccepted(acceptor, register, { ballot, proposal });
}
