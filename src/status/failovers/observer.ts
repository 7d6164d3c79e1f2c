/**
 * Notices when a group has moved to another node, why it moved and how long it was down. Every node
 * runs the observer on its own cluster core. The observer is pure, and no decision depends on it.
 *
 * @module
 */
import {
  isStartingOnPeer,
  knownGroup,
  nodeReports,
  ownerLostSince,
  type ReadonlyGroup,
  type ReadonlyState,
} from "../../cluster/queries.ts";
import type { LogEvent } from "../../protocol/messages.ts";
import { formatDowntime } from "../../base/format.ts";
import type { OutageTiming } from "../../protocol/outage_timing.ts";
import { PhaseRecorder } from "../phases/recorder.ts";
import { type Cause, causeNow, CERTAIN, type Tenure } from "./cause.ts";
import type { FailoverRecord, Move, MoveKind, MoveTotal } from "./types.ts";
import { followReachability, type Unreachable } from "./unreachable.ts";

/** The number of moves that the record lists individually. */
const RECENT = 20;
const KINDS: readonly MoveKind[] = ["failover", "switchover"];

/** What is known about a group since it was last seen serving. */
interface Trace {
  readonly from: Tenure;
  /** When the serving node last gave a sign of life. */
  readonly heardAt: number;
  readonly unreachable: Unreachable | null;
  /** When the group stopped serving, or null while it serves. */
  downSince: number | null;
  cause: Cause | null;
  /** This node was cut off or suspended, so it may have missed a part of the move. */
  blind: boolean;
}

/** Keeps the record of failovers of one agent. */
export class FailoverObserver {
  readonly phases = new PhaseRecorder();
  readonly #traces = new Map<string, Trace>();
  readonly #totals = new Map<string, MoveTotal>();
  #recent: readonly Move[] = [];
  #observedAt = Infinity;

  /**
   * Examines the core after a step, and returns the events of the moves that have just finished.
   *
   * @param wallTime milliseconds since 1970, for display only
   */
  observe(state: ReadonlyState, wallTime: number): LogEvent[] {
    const blind = state.quorumSince === null ||
      state.now - this.#observedAt > state.timing.deadtime;
    this.#observedAt = state.now;
    for (const name of this.#traces.keys()) if (!state.groups.has(name)) this.#forget(name);
    const notes: LogEvent[] = [];
    for (const [name, group] of state.groups) {
      const trace = this.#traces.get(name);
      const to = servedBy(state, group);
      if (trace !== undefined && to?.node !== trace.from.node) {
        followOutage(state, group, trace, blind);
        this.phases.follow(state, group, trace.from, trace.downSince!);
      }
      if (to !== null) {
        if (trace?.cause) notes.push(...this.#endOutage(state, name, trace, to, wallTime));
        this.phases.clear(name);
        const heardAt = state.membership.peers.get(to.node)?.lastHeard ?? state.now;
        const before = trace?.from.node === to.node ? trace.unreachable : null;
        const unreachable = followReachability(state, group, to.node, before);
        this.#traces.set(name, {
          from: to,
          heardAt,
          unreachable,
          downSince: null,
          cause: null,
          blind: false,
        });
      } else if (knownGroup(state, group)?.stopped) this.#forget(name);
    }
    return notes;
  }

  /** Returns the events with this node's part of the current outages, before the agent stops. */
  unfinished(state: ReadonlyState): LogEvent[] {
    return [...this.#traces].filter(([, { cause }]) => cause !== null).flatMap(([name, trace]) => {
      const text = `The agent on ${state.self.node} is stopping while group ${name} is not running`;
      return partNote(name, text, this.#timing(state, name, trace));
    });
  }

  #endOutage(
    state: ReadonlyState,
    group: string,
    trace: Trace,
    to: Tenure,
    wallTime: number,
  ): LogEvent[] {
    const { node, epoch } = to;
    const own = this.#timing(state, group, trace);
    // Another node may have served in an epoch of which this node has not learned.
    const seen = new Set([own.from.epoch, epoch, ...own.spans.flatMap((it) => it.epoch ?? [])]);
    const hasGap = seen.size <= epoch - own.from.epoch;
    const timing = { ...own, to: { node, epoch }, ...(hasGap && { approximate: true }) };
    if (node !== trace.from.node) {
      const move = moveOf(state, group, trace, to, wallTime);
      return move ? [{ ...moveNote(this.#add(move, state.self.node)), timing }] : [];
    }
    const hasLeft = hasGap ||
      timing.spans.some((it) => it.epoch && (it.peer ?? state.self.node) !== node);
    return hasLeft ? partNote(group, `Group ${group} has returned to ${node}`, timing) : [];
  }

  #timing(state: ReadonlyState, group: string, trace: Trace): OutageTiming {
    const isBlind = trace.blind && state.config.cluster.quorum === "majority";
    return this.phases.timing(state, group, trace.from, outageStart(trace), isBlind);
  }

  #forget(group: string): void {
    this.#traces.delete(group);
    this.phases.clear(group);
  }

  /** Returns the record for the status document. */
  record(groups: readonly { readonly name: string }[]): FailoverRecord {
    const totals = groups.flatMap(({ name }) => KINDS.map((kind) => this.#total(name, kind)));
    return { totals, recent: this.#recent };
  }

  #total(group: string, kind: MoveKind): MoveTotal {
    return this.#totals.get(`${kind} ${group}`) ?? { group, kind, count: 0, downMs: 0 };
  }

  #add(move: Move, self: string): Move {
    const before = this.#total(move.group, move.kind);
    const { group, kind, count, downMs, arrivals = 0 } = before;
    const total = {
      ...before,
      count: count + 1,
      downMs: downMs + (move.downMs ?? 0),
      ...(move.to === self && { arrivals: arrivals + 1 }),
    };
    this.#totals.set(`${kind} ${group}`, total);
    this.#recent = [move, ...this.#recent].slice(0, RECENT);
    return move;
  }
}

/** Returns the entry of the event log for a move. */
export function moveNote({ group, epoch, kind, from, to, downMs, text }: Move): LogEvent {
  const known = { epoch, from, to, ...(downMs !== null && { downMs }) };
  return { level: kind === "failover" ? "warning" : "info", rule: kind, group, text, known };
}

/** Returns the event for an outage that is not logged as a move, if this node owned the group. */
function partNote(group: string, text: string, timing: OutageTiming): LogEvent[] {
  const hasOwned = timing.spans.some(({ epoch, peer }) => epoch && peer === undefined);
  return hasOwned ? [{ level: "info", rule: "phases", group, text, known: {}, timing }] : [];
}

function outageStart({ cause, unreachable, downSince }: Trace): number {
  return cause!.isNetwork && unreachable ? unreachable.since : downSince!;
}

/** Returns the agent on which all resources of a group are running, as far as this node knows. */
function servedBy(state: ReadonlyState, group: ReadonlyGroup): Tenure | null {
  if (group.phase === "running" || group.heldStopReason !== null) {
    const serves = group.lease.frozenSince === null && group.volumeSubset === null &&
      !group.isStoppedWithVolumes;
    return serves ? { ...state.self, epoch: group.epoch } : null;
  }
  const record = knownGroup(state, group);
  if (!record?.owner || record.stopped) return null;
  const { owner, epoch } = record;
  const peer = state.membership.peers.get(owner.node);
  const serves = peer?.liveness === "alive" && peer.heartbeat?.asks[group.config.name] === epoch &&
    !isStartingOnPeer(state, group, record) && !nodeReports(state, owner.node, "stopping", group) &&
    !nodeReports(state, owner.node, "volumesOnly", group) &&
    ownerLostSince(state, group, record) === null;
  return serves ? { ...owner, epoch } : null;
}

function followOutage(
  state: ReadonlyState,
  group: ReadonlyGroup,
  trace: Trace,
  blind: boolean,
): void {
  // A node that fails gives no notice, so its outage is dated from its last heartbeat.
  const peer = state.membership.peers.get(trace.from.node);
  const vanished = peer !== undefined &&
    (peer.liveness !== "alive" || peer.incarnation > trace.from.incarnation);
  trace.downSince ??= vanished ? trace.heardAt : state.now;
  // A node that only this one cannot hear keeps serving while the other voters renew its lease.
  for (const { grant, at } of vanished ? group.lease.seenGrants.values() : []) {
    const isRenewal = grant.node === trace.from.node && grant.epoch === trace.from.epoch &&
      at > (peer!.lastHeard ?? 0) + state.timing.deadtime;
    if (isRenewal) trace.downSince = Math.max(trace.downSince, at);
  }
  trace.blind ||= blind;
  if (trace.cause?.weight === CERTAIN) return;
  const cause = causeNow(state, group, trace.from);
  if (trace.cause === null || cause.weight > trace.cause.weight) trace.cause = cause;
}

/**
 * Builds the record of a move. Returns null if this node took no part in it and was cut off,
 * because it cannot tell which node failed.
 */
function moveOf(
  { self, now, config }: ReadonlyState,
  group: string,
  trace: Trace,
  { node: to, epoch }: Tenure,
  wallTime: number,
): Move | null {
  const { from: { node: from }, cause, blind } = trace;
  if (blind && self.node !== from && self.node !== to) return null;
  // A node that lost quorum cannot know the downtime. The survivor of a two-node cluster can,
  // because it lost quorum when its peer failed.
  const isSurvivor = self.node === to && config.cluster.quorum !== "majority";
  const { kind, text: because } = cause!;
  const downMs = blind && !isSurvivor ? null : Math.round(now - outageStart(trace));
  const text = `Group ${group} moved from ${from} to ${to} because ${because}` +
    (downMs === null ? "" : `; down for ${formatDowntime(downMs)}`);
  const at = new Date(wallTime).toISOString();
  return { group, epoch, kind, from, to, cause: because, downMs, at, text };
}
