/**
 * Orders effects while votes are being written to a slow disk.
 *
 * An effect that follows a `persist` is held back until the `persist` is durable, and the core
 * keeps running meanwhile. Effects that depend on no vote are not held back: signs of life, forced
 * stops on this node, the leases of its groups, and the effects of groups that no waiting vote concerns.
 */
import { sameIncarnation } from "../protocol/ballot.ts";
import type { ClusterEffect } from "../protocol/events.ts";
import type { Heartbeat, RegisterName, VoterLogRecord } from "../protocol/messages.ts";
import { ownEra } from "./register/era.ts";
import { ownVotersVersion } from "./register/own_voter.ts";
import { leasesAlone } from "./register/pair_quorum.ts";
import { groupRegister, type ReadonlyState } from "./state/cluster_state.ts";

/** An effect that is carried out at once when its turn comes. */
export type PromptEffect = Exclude<ClusterEffect, { type: "persist" }>;

type Ending = Extract<ClusterEffect, { type: "suspend" | "stop" }>;
type Send = Extract<ClusterEffect, { type: "send" }>;

/** What the queue asks for. */
export interface EffectPorts {
  /** Does what an effect says; called in the order in which they may be carried out. */
  carryOut(effect: PromptEffect): void;
  /** Begins to make votes durable; {@linkcode EffectQueue.durable} says that they are. Called again only then. */
  persist(records: readonly VoterLogRecord[]): void;
}

/** What is carried out while a vote is on its way to the disk: it depends on none. */
const WAITS_FOR_NONE: ReadonlySet<ClusterEffect["type"]> = new Set([
  "note",
  "remember",
  "rememberFiles",
]);
/** An owner whose disk does not end a vote within this time, milliseconds, or three times deadtime, ends itself. */
const PATIENCE = 5000;

/** Effects of one agent's core. */
export class EffectQueue {
  readonly #state: ReadonlyState;
  readonly #ports: EffectPorts;
  readonly #now: () => number;
  readonly #running: () => number;
  /** In order; the first one is a vote that is not durable yet, or nothing waits. */
  #effects: ClusterEffect[] = [];
  /** What each waiting effect concerns. */
  readonly #subjects = new WeakMap<ClusterEffect, RegisterName | undefined>();
  /** Which votes at the head of the effects are being made durable, and since when. */
  #writing: {
    readonly votes: ReadonlySet<ClusterEffect>;
    readonly since: number;
    readonly runningSince: number;
  } | null = null;
  /** The newest heartbeat that waits for votes. */
  #late: PromptEffect | null = null;
  /** The newest waiting heartbeat, until it is decided whether a sign of life replaces it. */
  #unsent: Send | null = null;
  /** The epochs of the groups that this run owns, according to votes that are durable. */
  readonly #owned = new Map<string, number>();
  /** Heartbeats whose sequence number a sign of life has used. Later signs of life carry their content. */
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

  /** Whether everything is carried out. */
  get isEmpty(): boolean {
    return this.#effects.length === 0;
  }

  /** For how long a vote has been on its way to the disk, in milliseconds without pauses of the agent. */
  get waitsFor(): number {
    return this.#writing === null ? 0 : this.#running() - this.#writing.runningSince;
  }

  /** When {@linkcode drain} has a sign of life to send. Most votes are durable before that time. */
  get dueAt(): number {
    if (this.#unsent === null || this.#writing === null) return Infinity;
    return this.#writing.since + this.#state.timing.keepalive / 4;
  }

  /** Whether a vote takes so long that it may take for ever. */
  get stalls(): boolean {
    return this.waitsFor >= 2 * PATIENCE;
  }

  /** Whether the agent has to end: an owner that cannot vote hears of no successor, and stops nothing. */
  get isTooLate(): boolean {
    const { groups, timing: { deadtime } } = this.#state;
    return this.waitsFor >= Math.max(PATIENCE, 3 * deadtime) &&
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

  /** Carries out what no vote stands before, and begins to write the next votes. */
  drain(): void {
    while (this.#writing === null && this.#effects.length > 0) {
      const next = this.#effects[0]!.type === "persist" ? this.#firstFree() : 0;
      if (next < 0) this.#write();
      else this.#carryOut(this.#effects.splice(next, 1)[0] as PromptEffect);
    }
    if (this.#unsent !== null && this.#now() >= this.dueAt) {
      if (this.#saysAlive(this.#unsent)) this.#replaced.add(this.#unsent);
      this.#unsent = null;
    }
    if (this.#effects.length > 0 || this.#late === null) return;
    const late = this.#late;
    this.#late = null;
    this.#carryOut(late);
  }

  /** The votes that were asked for last are durable; gives how long that took, milliseconds. */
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
   * What ends here by force does so at once, or right behind a start of the group that still waits, ahead of
   * later votes. What waits and would bring the group's addresses back, or stop it once more, must not follow.
   */
  #overtake(effect: Ending): void {
    const isOwn = (each: ClusterEffect, type: "start" | "stop" | "resume") =>
      each.type === type && each.group === effect.group;
    const left = this.#effects.splice(0).filter((each) => !isOwn(each, "resume"));
    const start = left.findLastIndex((each) => isOwn(each, "start"));
    const behind = left.splice(start + 1)
      .filter((each) => effect.type !== "stop" || !isOwn(each, "stop"));
    this.#effects.push(...left, ...start < 0 ? [] : [effect], ...behind);
    // A group that goes on in a new epoch is up before that start.
    if (start < 0 || effect.type === "suspend") this.#carryOut(effect);
  }

  /**
   * The others must not take this node for dead because its disk is slow. They hear what they were told last,
   * and what no vote is needed for: whom it hears, and that it lets nobody take a group from its owner. And
   * what its replicas hold now: by that a taker judges whether its own may lack writes.
   *
   * A node is silent if its disk seems to hang. So is an owner whose voters or file are changing.
   */
  #saysAlive({ to, frame }: Send): boolean {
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
    const asked = asksMeanwhile(said, body, free);
    const { replicas, heard, grants, reservations, layout } = body;
    // A grant must never leave without the reservations that stand against it.
    const granted = isSame &&
      { grants, ...(reservations && { reservations }), ...(layout && { layout }) };
    // Who does not know it gives up and asks anew: then the disk never rests, and no whole heartbeat leaves.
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
 * The leases that a sign of life asks for: those of the last whole heartbeat that are still wanted, and
 * those of the `free` groups. A group counts as starting until a whole heartbeat has described it.
 */
function asksMeanwhile(said: Heartbeat, now: Heartbeat, free: readonly string[]) {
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
