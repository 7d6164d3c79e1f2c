/**
 * Orders effects while votes are being written to a slow disk.
 *
 * An effect that follows a `persist` is held back until the `persist` is durable, and the core
 * keeps running meanwhile. Effects that depend on no vote are not held back: forced stops on this
 * node, the leases of its groups, and the effects of groups that no waiting vote concerns. A
 * heartbeat that waits too long is replaced by a substitute that depends on no vote.
 */
import { sameIncarnation } from "../protocol/ballot.ts";
import type { ClusterEffect } from "../protocol/events.ts";
import type { Heartbeat, RegisterName, VoterLogRecord } from "../protocol/messages.ts";
import { ownEra } from "./register/era.ts";
import { ownVotersVersion } from "./register/own_voter.ts";
import { leasesAlone } from "./register/pair_quorum.ts";
import { groupRegister, type ReadonlyState } from "./state/cluster_state.ts";

/** Any effect except `persist`. The queue does not wait for its completion. */
export type PromptEffect = Exclude<ClusterEffect, { type: "persist" }>;

type Ending = Extract<ClusterEffect, { type: "suspend" | "stop" }>;
type Send = Extract<ClusterEffect, { type: "send" }>;

/** The callbacks through which the queue carries out effects. */
export interface EffectPorts {
  /** Carries out one effect. The calls are made in a safe order. */
  carryOut(effect: PromptEffect): void;
  /**
   * Starts writing votes. It is not called again until {@linkcode EffectQueue.durable} has reported
   * their completion.
   */
  persist(records: readonly VoterLogRecord[]): void;
}

/** The types of effects that depend on no vote, and therefore never wait. */
const WAITS_FOR_NONE: ReadonlySet<ClusterEffect["type"]> = new Set([
  "note",
  "remember",
  "rememberFiles",
]);
/**
 * An owner's agent exits if a vote takes this many milliseconds or three deadtimes, whichever is
 * longer.
 */
const VOTE_TIMEOUT_MS = 5000;

/** Holds back the core's effects until the votes on which they depend are durable. */
export class EffectQueue {
  readonly #state: ReadonlyState;
  readonly #ports: EffectPorts;
  readonly #now: () => number;
  readonly #running: () => number;
  /**
   * The waiting effects in their original order. If there are any, the first is a vote that is not
   * durable yet.
   */
  #effects: ClusterEffect[] = [];
  /** What each waiting effect concerns. */
  readonly #subjects = new WeakMap<ClusterEffect, RegisterName | undefined>();
  /** The votes that are being written, and when the write began. */
  #writing: {
    readonly votes: ReadonlySet<ClusterEffect>;
    readonly since: number;
    readonly runningSince: number;
  } | null = null;
  /** The newest heartbeat that waits for votes. */
  #late: PromptEffect | null = null;
  /** The newest waiting heartbeat, until it is decided whether a substitute replaces it. */
  #unsent: Send | null = null;
  /** The epochs of the groups that this run owns, according to votes that are durable. */
  readonly #owned = new Map<string, number>();
  /**
   * Heartbeats whose sequence number a substitute has used. Later substitutes carry their content.
   */
  readonly #replaced = new WeakSet<ClusterEffect>();
  /** The newest heartbeat whose votes are all durable. */
  #heartbeat: Heartbeat | null = null;

  /**
   * @param now milliseconds of the core's clock
   * @param running milliseconds of a clock that stops while the agent is paused
   */
  constructor(state: ReadonlyState, ports: EffectPorts, now: () => number, running = now) {
    this.#state = state;
    this.#ports = ports;
    this.#now = now;
    this.#running = running;
  }

  /** Whether no effect is waiting. */
  get isEmpty(): boolean {
    return this.#effects.length === 0;
  }

  /**
   * How long the current write of votes has taken, in milliseconds, excluding pauses of the agent.
   */
  get waitsFor(): number {
    return this.#writing === null ? 0 : this.#running() - this.#writing.runningSince;
  }

  /**
   * When {@linkcode drain} has a substitute heartbeat to send. Most votes are durable before that
   * time.
   */
  get dueAt(): number {
    if (this.#unsent === null || this.#writing === null) return Infinity;
    return this.#writing.since + this.#state.timing.keepalive / 4;
  }

  /** Whether the current write has taken so long that the disk appears to hang. */
  get stalls(): boolean {
    return this.waitsFor >= 2 * VOTE_TIMEOUT_MS;
  }

  /**
   * Whether the agent must exit because a vote hangs. An owner that cannot vote would not learn of
   * a successor, and so would never stop its groups.
   */
  get isTooLate(): boolean {
    const { groups, timing: { deadtime } } = this.#state;
    return this.waitsFor >= Math.max(VOTE_TIMEOUT_MS, 3 * deadtime) &&
      [...groups.values()].some(({ phase }) => phase !== "idle");
  }

  /** Carries an effect out, or keeps it until the votes before it are durable. */
  add(effect: ClusterEffect): void {
    if (this.#effects.length === 0 && effect.type !== "persist") return this.#carryOut(effect);
    if (effect.type === "lease" && this.#needsNoVote(effect.group, effect.epoch)) {
      this.#remove((each) => each.type === "lease" && each.group === effect.group);
      return this.#carryOut(effect);
    }
    const subject = subjectOf(this.#state, effect);
    this.#subjects.set(effect, subject);
    const waits = !WAITS_FOR_NONE.has(effect.type) &&
      (subject === undefined || subject === "cluster" || this.#holdsBack(subject));
    if (waits && endsByForce(effect)) return this.#overtake(effect);
    if (!waits && effect.type !== "persist") return this.#carryOut(effect);
    if (!isHeartbeat(effect)) return void this.#effects.push(effect);
    this.#late = this.#unsent = effect;
  }

  /** Carries out the effects that no longer wait for a vote, and starts writing the next votes. */
  drain(): void {
    while (this.#writing === null && this.#effects.length > 0) {
      const next = this.#effects[0]!.type === "persist" ? this.#firstFree() : 0;
      if (next < 0) this.#write();
      else this.#carryOut(this.#effects.splice(next, 1)[0] as PromptEffect);
    }
    if (this.#unsent !== null && this.#now() >= this.dueAt) {
      if (this.#sendSubstitute(this.#unsent)) this.#replaced.add(this.#unsent);
      this.#unsent = null;
    }
    if (this.#effects.length > 0 || this.#late === null) return;
    const late = this.#late;
    this.#late = null;
    this.#carryOut(late);
  }

  /** Reports that the last `persist` has completed. Returns its duration in milliseconds. */
  durable(): number {
    const { votes, runningSince } = this.#writing!;
    this.#remove((effect) => votes.has(effect));
    this.#writing = null;
    return this.#running() - runningSince;
  }

  /**
   * Makes as many votes as possible durable with one sync. A vote may precede messages, and effects that
   * concern other groups. Its answer keeps its place in the queue.
   */
  #write(): void {
    const votes: Extract<ClusterEffect, { type: "persist" }>[] = [];
    const blocked = new Set<RegisterName>();
    for (const effect of this.#effects) {
      const register = this.#subjects.get(effect);
      if (effect.type === "persist") {
        if (blocked.has(register!)) break;
        votes.push(effect);
      } else if (register === "cluster") break;
      else if (register !== undefined) blocked.add(register).add("cluster");
    }
    // Further votes must not overtake a waiting heartbeat, or a stream of them would cost the leases.
    if (this.#late !== null) this.#effects.push(this.#late);
    this.#late = null;
    this.#writing = { votes: new Set(votes), since: this.#now(), runningSince: this.#running() };
    this.#ports.persist(votes.map(({ record }) => record));
  }

  /** The index of the first effect on a group that only waits behind other groups, or -1. */
  #firstFree(): number {
    const blocked = new Set<RegisterName | undefined>([undefined]);
    for (const [index, effect] of this.#effects.entries()) {
      const subject = this.#subjects.get(effect);
      if (subject === "cluster") break;
      if (effect.type !== "persist" && !blocked.has(subject)) return index;
      blocked.add(subject);
    }
    return -1;
  }

  /** Whether a vote or an effect is waiting that concerns this group or the whole cluster. */
  #holdsBack(register: RegisterName): boolean {
    return this.#effects.some((effect) => {
      const subject = this.#subjects.get(effect);
      return subject === register || subject === "cluster";
    });
  }

  /**
   * Whether a lease depends on no waiting vote. Once the take is durable, the lease rests only on
   * grants, which are never written to the disk, unless a vote changes whose grants count.
   */
  #needsNoVote(name: string, epoch: number): boolean {
    const state = this.#state;
    const said = this.#heartbeat;
    const group = state.groups.get(name);
    if (said === null || group === undefined || this.#owned.get(name) !== epoch) return false;
    return said.votersVersion === ownVotersVersion(state) && (said.era ?? 0) === ownEra(state) &&
      said.configHash === state.config.hash && !leasesAlone(state, group);
  }

  #remove(matches: (effect: ClusterEffect) => boolean): void {
    this.#effects = this.#effects.filter((effect) => !matches(effect));
  }

  #carryOut(effect: PromptEffect): void {
    if (effect === this.#unsent) this.#unsent = null;
    if (effect.type === "record") {
      const { group, record: { owner, epoch } } = effect;
      if (sameIncarnation(owner, this.#state.self)) this.#owned.set(group, epoch);
      else this.#owned.delete(group);
    }
    if (!this.#replaced.has(effect)) this.#ports.carryOut(effect);
    if (isHeartbeat(effect)) this.#heartbeat = effect.frame.body as Heartbeat;
  }

  /**
   * Carries out a suspension or forced stop immediately or, if a start of the group is waiting,
   * directly after that start. Waiting effects that would restore the group's addresses or stop it
   * again are dropped.
   */
  #overtake(effect: Ending): void {
    const isOwn = (each: ClusterEffect, type: "start" | "stop" | "resume") =>
      each.type === type && each.group === effect.group;
    const left = this.#effects.splice(0).filter((each) => !isOwn(each, "resume"));
    const start = left.findLastIndex((each) => isOwn(each, "start"));
    const behind = left.splice(start + 1)
      .filter((each) => effect.type !== "stop" || !isOwn(each, "stop"));
    this.#effects.push(...left, ...start < 0 ? [] : [effect], ...behind);
    // Suspend immediately even if a start is waiting, because a group that continues in a new epoch
    // is already running.
    if (start < 0 || effect.type === "suspend") this.#carryOut(effect);
  }

  /**
   * Sends a substitute for a waiting heartbeat, so that peers do not declare this node dead because
   * its disk is slow. Returns whether it was sent.
   *
   * The substitute repeats the last full heartbeat, with current values for the fields that need no
   * vote: the echoed frames, the grants, and the state of the replicas, from which a candidate
   * judges whether its own replica lacks writes.
   *
   * Nothing is sent if the disk seems to hang, or by an owner whose voters or configuration are
   * changing.
   */
  #sendSubstitute({ to, frame }: Send): boolean {
    const { body } = frame;
    const said = this.#heartbeat;
    const { deadtime } = this.#state.timing;
    // The last whole heartbeat also ages during a pause.
    const isStale = this.#now() - this.#writing!.since > deadtime;
    if (said === null || body.type !== "HEARTBEAT" || isStale) return false;
    // Grants count under the voters that a heartbeat names, and reserve the resources of its file.
    const isSame = said.votersVersion === body.votersVersion && said.era === body.era &&
      said.configHash === body.configHash;
    const free = Object.keys(body.asks).filter((group) =>
      isSame &&
      (this.#needsNoVote(group, body.asks[group]!) || !this.#holdsBack(groupRegister(group)))
    );
    if (!isSame && Object.keys({ ...said.asks, ...body.asks }).length > 0) return false;
    const asked = substituteLeaseRequests(said, body, free);
    const { replicas, heard, grants, reservations, layout } = body;
    // A grant must never leave without the reservations that stand against it.
    const granted = isSame &&
      { grants, ...(reservations && { reservations }), ...(layout && { layout }) };
    // Report the delay. Otherwise proposers time out and retry, which keeps the disk busy and
    // blocks every full heartbeat.
    const voteTime = Math.max(body.voteTime ?? 0, Math.ceil(this.waitsFor));
    // A reunion takes the claims to be as recent as `heard`. Only a durable vote may withdraw one.
    const claimed = body.claims && { claims: { ...said.claims, ...body.claims } };
    const current = { ...asked, replicas, heard, ...claimed, ...granted, voteTime };
    this.#ports.carryOut({ type: "send", to, frame: { ...frame, body: { ...said, ...current } } });
    return true;
  }
}

/**
 * The register that an effect concerns. Effects on the whole node concern `cluster`. Messages concern
 * none, and neither does a promise: whether a record is chosen depends only on accepted values.
 */
function subjectOf(state: ReadonlyState, effect: ClusterEffect): RegisterName | undefined {
  if (effect.type === "send" || effect.type === "commandDone") return undefined;
  if (effect.type === "persist") {
    if (effect.record.kind === "promise") return undefined;
    return "register" in effect.record ? effect.record.register : "cluster";
  }
  if ("group" in effect) return groupRegister(effect.group);
  const group = "volume" in effect ? state.groupOfVolume.get(effect.volume) : undefined;
  return group?.register ?? "cluster";
}

/**
 * Returns the leases that a substitute heartbeat requests: those of the last full heartbeat that
 * are still wanted, and those of the `free` groups. A group counts as starting until a full
 * heartbeat has described it.
 */
function substituteLeaseRequests(said: Heartbeat, now: Heartbeat, free: readonly string[]) {
  const added = free.filter((group) => said.asks[group] !== now.asks[group]);
  const asks = Object.entries(now.asks).filter(([group, epoch]) =>
    said.asks[group] === epoch || added.includes(group)
  );
  const starting = [...new Set([...said.starting ?? [], ...added])];
  return { asks: Object.fromEntries(asks), ...(starting.length > 0 && { starting }) };
}

function endsByForce(effect: ClusterEffect): effect is Ending {
  return effect.type === "suspend" || (effect.type === "stop" && effect.forced);
}

function isHeartbeat(effect: ClusterEffect): effect is Send {
  return effect.type === "send" && effect.frame.body.type === "HEARTBEAT";
}
