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
import { type Acceptor, setAccepted } from "../state/acceptor_state.ts";
import {
  type ClusterState,
  emit,
  groupRegister,
  isClusterRecord,
  knownCluster,
  sendingTime,
  sendTo,
} from "../state/cluster_state.ts";
import { isFilled } from "./blank_voters.ts";
import { forgetEra, isPast, ownEra } from "./era.ts";
import { hearAccepted } from "./learner.ts";
import { acceptedCluster, acceptedGroup, isListed } from "./own_voter.ts";
import { openWindow, refusalLasts, refuseAsNewcomer, refusesTakes, windowFor } from "./windows.ts";

/** The voter as its log left it. An empty log makes a new voter with the given id. */
export function createAcceptor(
  log: readonly VoterLogRecord[],
  freshId: string,
  restartedUntil: number,
  hadHold = false,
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
    if (overtaken && !(record.kind === "accept" && isLater(record.proposal.value, held))) {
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
    hold: hadHold ? { file: "durable", until: restartedUntil } : { file: "absent", until: 0 },
    granted: new Map(),
    windows: new Map(),
    reservations: [],
  };
}

/** Whether a record of the cluster begins another era for who holds that one: no promise stands against it. */
function isLater(value: Proposal["value"], held: Proposal["value"] | undefined): boolean {
  if (!isClusterRecord(value)) return false;
  return (value.era ?? 0) > (held !== undefined && isClusterRecord(held) ? held.era ?? 0 : 0);
}

/**
 * Whether this voter answers requests made under these voters. Those of the groups must name the
 * version that it holds. The `cluster` register itself carries the change: a request under a newer
 * version teaches it, and one under the version before may still have to complete the change, as
 * long as nobody can know that it is complete. Version 0 is the first record, which needs everybody.
 */
function mayAnswer(
  state: ClusterState,
  register: RegisterName,
  { votersVersion, era = 0 }: Under,
): boolean {
  const record = acceptedCluster(state.acceptor);
  const own = record?.votersVersion ?? 0;
  const ownEra = record?.era ?? 0;
  // A newer era teaches, too, and what was promised in this one binds nobody in that one.
  if (era !== ownEra) return register === "cluster" && era > ownEra;
  if (register !== "cluster") return votersVersion === own && isListed(state);
  if (votersVersion === 0) return record === null || record.version === 1;
  const chosen = knownCluster(state)?.votersVersion ?? 0;
  return votersVersion >= Math.max(chosen, own - 1);
}

/** Under which voters a request is made. */
interface Under {
  readonly votersVersion: number;
  readonly era?: number;
}

/** Whether voters before those of the own record complete what it has left behind: see `voter_swap.ts`. */
function isOutdated(state: ClusterState, { votersVersion, era = 0, proposal }: Accept): boolean {
  const held = acceptedCluster(state.acceptor);
  return held !== null && era === (held.era ?? 0) && votersVersion < held.votersVersion &&
    proposal.value.version < held.version;
}

/** A promise in the `cluster` register counts only from a listed voter, except at the first record. */
function mayPromise(state: ClusterState, register: RegisterName, under: Under): boolean {
  return mayAnswer(state, register, under) &&
    (register !== "cluster" || under.votersVersion === 0 || isNews(state, under) ||
      isListed(state));
}

/** Whether a request comes from a newer era than the own one. */
function isNews(state: ClusterState, { era = 0 }: Under): boolean {
  return era > (acceptedCluster(state.acceptor)?.era ?? 0);
}

/** Answers a PREPARE. */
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
  if (order > 0) {
    emit(state, { type: "persist", record: { kind: "promise", register, ballot } });
    acceptor.promised.set(register, ballot);
  }
  // Of a newer era this voter holds nothing, and knows that it does not.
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

/** Answers an ACCEPT. */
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
  // What was promised in a past era may be far ahead, and binds nobody in this one.
  const overtaken = promised !== undefined && compareBallots(ballot, promised) < 0;
  if (overtaken && !again && !isLater(proposal.value, before?.proposal.value)) {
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
  }
  const accepted = { type: "ACCEPTED", register, ballot, voterId: acceptor.voterId } as const;
  sendTo(state, from, accepted);
  for (const node of learners(state, register)) if (node !== from) sendTo(state, node, accepted);
  hearAccepted(state, state.self.node, accepted, message.votersVersion);
}

/** Who may run the group of a register: they learn what is chosen as soon as the proposer does. */
function learners(state: ClusterState, register: RegisterName): readonly string[] {
  if (register === "cluster") return [];
  return state.groups.get(register.slice("group:".length))?.config.candidates ?? [];
}

/** An accepted take grants, and starts the refusal window; any other owner's grant is void. */
function afterAccept(
  state: ClusterState,
  register: RegisterName,
  ballot: Ballot,
  value: GroupRecord,
): void {
  const group = register.slice("group:".length);
  const { granted, windows } = state.acceptor;
  const { owner, epoch } = value;
  const grant = granted.get(group)?.grant;
  if (grant && !(owner && sameIncarnation(grant, owner) && grant.epoch === epoch)) {
    if (owner === null || owner.node === grant.node) granted.delete(group);
  }
  // A window outlives its grant: only a release says that nothing runs on that lease any more.
  if (owner === null) windows.delete(group);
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
 * Grants what an owner asks for in its heartbeat, if it is the owner and epoch of the newest record
 * accepted here and its frame shows that it heard this voter within warntime: an owner that cannot
 * hear must not hold others off.
 */
export function grantAsked(
  state: ClusterState,
  owner: NodeIncarnation,
  seq: number,
  heartbeat: Heartbeat,
): void {
  if ((heartbeat.era ?? 0) !== ownEra(state) || isPast(state)) return;
  const echo = heartbeat.heard[state.self.node];
  const sent = echo?.incarnation === state.self.incarnation ? sendingTime(state, echo.seq) : null;
  if (sent === null || state.now - sent > state.timing.warntime) return;
  for (const [group, epoch] of Object.entries(heartbeat.asks)) {
    grant(state, group, owner, epoch, seq, windowFor(state, heartbeat.hold));
    // A hold counts from the sending, and the restart needs nearly all of it.
    if (heartbeat.hold !== undefined && state.restart === null) state.urgent = true;
  }
}

/** One grant; the own vote passes here too. Gives whether it was granted. */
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
  // An owner that had none for so long waits for this one with its addresses down.
  const before = acceptor.granted.get(group);
  if (!before || now - before.at >= state.timing.warntime) state.urgent = true;
  acceptor.granted.set(group, { grant: { node, incarnation, epoch, seq, window }, at: now });
  openWindow(state, group, owner, window);
  return true;
}

/** The grants to state in a heartbeat: those that still can matter to their owner. */
export function statedGrants(state: ClusterState): Record<string, Grant> {
  const grants: Record<string, Grant> = {};
  for (const [group, { grant, at }] of state.acceptor.granted) {
    if (grant.seq === 0 || state.now - at >= state.timing.deadtime) continue;
    if (grant.node === state.self.node) continue;
    // An acknowledgement after the vote for another would give a lease back that is taken.
    if (isAcceptedOwner(state, group, grant, grant.epoch)) grants[group] = grant;
  }
  return grants;
}

/** Whether the newest record that this voter has accepted names this run and epoch. */
function isAcceptedOwner(
  state: ClusterState,
  group: string,
  run: NodeIncarnation,
  epoch: number,
): boolean {
  const record = acceptedGroup(state.acceptor, groupRegister(group));
  return record?.epoch === epoch && sameIncarnation(record.owner, run);
}
