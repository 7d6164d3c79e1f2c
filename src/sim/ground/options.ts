/**
 * The options of the world that a seed produces without a theme. Each seed omits some faults
 * entirely and gives the others its own weights ("swarm testing", Groce et al. 2012), because a
 * world in which every fault occurs constantly never reaches the rare states.
 */

import type { QuorumMode, ReplicationProtocol, SplitBrainPolicy } from "../../config/types.ts";
import { SeededRandom } from "./seeded_random.ts";
import { type FaultName, FAULTS, LATER_FAULTS, THEMED_FAULTS } from "./fault_kinds.ts";

/** The parameters of a simulated world. Durations are in milliseconds unless stated otherwise. */
export interface Options {
  readonly seed: number;
  /** The length of the fault phase, after which everything is repaired. */
  readonly duration: number;
  readonly keepalive: number;
  readonly deadtime: number;
  readonly mode: QuorumMode;
  /** The fraction of fencing requests that fail, are slow or lose their reply. */
  readonly fenceTrouble: number;
  /** The probability that the administrator, on each visit, confirms that a stopped node is off. */
  readonly operator: number;
  /** The probability that the administrator, on each visit, forces a promotion. */
  readonly promotes: number;
  /**
   * The number of data nodes. The first ones hold the replicas, and the witnesses follow the last.
   */
  readonly runners: number;
  readonly witnesses: number;
  /** Whether there is a spare witness, which can replace the last witness or join a pair. */
  readonly spare: boolean;
  /**
   * Whether an agent runs the configuration that it had applied after a crash. Otherwise it uses the
   * file, as an agent does that could not store its configuration.
   */
  readonly keepsConfig: boolean;
  readonly links: number;
  readonly volumes: number;
  /** Whether all volumes are in one group. */
  readonly together: boolean;
  /** The number of 4 KiB blocks in each volume. */
  readonly blocks: number;
  readonly protocol: ReplicationProtocol;
  /**
   * The metadata location of all replicas, either `internal` (after the data) or the path of a
   * separate disk.
   */
  readonly metaDisk: string;
  readonly volatileCache: boolean;
  readonly soleBoot: boolean;
  /** The probability that a disk opens late when an agent starts. */
  readonly lateDisks: number;
  /**
   * The probability that a data frame that was lost with its connection arrives during the next
   * connection.
   */
  readonly lateFrames: number;
  readonly onIoError: "detach" | "hand-over";
  /**
   * The number of deadtimes after which an unresponsive disk counts as failed. 0 disables the
   * timeout.
   */
  readonly diskTimeout: number;
  readonly afterPowerLoss: "wait" | "go";
  readonly failback: "never" | "now";
  /** The maximum fraction by which a clock runs fast or slow. */
  readonly drift: number;
  /**
   * When power failures can occur: never (`none`), one at a time in a healthy cluster (`single`),
   * or at any time (`many`).
   */
  readonly power: "none" | "single" | "many";
  readonly faultInterval: number;
  /** The probability of injecting a fault at each critical moment, such as a promotion. */
  readonly ambush: number;
  readonly weights: Readonly<Record<FaultName, number>>;
  /** The number of clients of each volume. */
  readonly clients: number;
  /** The maximum number of outstanding requests of a client. */
  readonly depth: number;
  readonly think: number;
  /** A client's request timeout, in deadtimes. The request may still take effect afterwards. */
  readonly patience: number;
  /** The number of blocks that clients access. */
  readonly hotBlocks: number;
  /**
   * The fraction of requests that are writes. With few writes, data written by one Primary is more
   * likely to be read from the next.
   */
  readonly writes: number;
  /**
   * The numbers of bursts of writes between the flushes of a client, which it repeats, as in `2,1,1`.
   * If the string is empty, requests are random.
   */
  readonly commits: string;
  /** Whether messages are encoded and decoded with the production codecs. */
  readonly codecs: boolean;
  /** Whether resources outlive their agent under a guard, so that the next agent can adopt them. */
  readonly guards: boolean;
  /**
   * The constraints between groups, such as `app:after:web,batch:neverWith:web`. A group that
   * appears only here is created without volumes.
   */
  readonly ties: string;
  /**
   * Whether the agents start without the last group and the constraints, which a push then adds.
   */
  readonly newGroup: boolean;
  /** The theme of the world (see `themes.ts`), or an empty string if it has none. */
  readonly theme: string;
  /** The world ends with faults that are not repaired, and the groups must run in spite of them. */
  readonly lasting: boolean;
  /**
   * The groups of the initial configuration (see `layout.ts`). If the string is empty, they are
   * derived from `volumes` and `runners`.
   */
  readonly layout: string;
  /** How many times an operator edits the layout. */
  readonly edits: number;
  /** The number of replicas of each volume. */
  readonly replicas: number;
  /** The maximum additional start time of a process, in deadtimes. */
  readonly slowStart: number;
  /** The maximum additional time for the clean stop of a process, in deadtimes. */
  readonly slowStop: number;
  /** The failback delay in deadtimes. A value above 0 overrides `failback`. */
  readonly failbackAfter: number;
  /** The groups' `failure_timeout`, in deadtimes. */
  readonly failureTimeout: number;
  /** Number of ping targets. */
  readonly ping: number;
  /** Whether group web has a required check and two weighted ones. */
  readonly checks: boolean;
  /** The group whose required check has `expect = "one"`, or an empty string. */
  readonly follower: string;
  /** Link 0 uses the interface of the virtual IP addresses. */
  readonly clientLink: boolean;
  /** Whether the volumes of the layout are shared. */
  readonly shared: boolean;
  /** The capacity of each snapshot store in chunks, or 0 if the replicas have no stores. */
  readonly storeSlots: number;
  /** Whether the replicas seal extents and probe their disks. Damage to single blocks needs this. */
  readonly seals: boolean;
  /** The time between two scrubs. */
  readonly scrubEvery: number;
  readonly bootAlone: boolean;
  readonly afterSplitBrain: SplitBrainPolicy;
}

/**
 * The options of a world without faults. They are also the defaults for options that a world file
 * omits.
 */
export const DEFAULT_OPTIONS: Options = {
  seed: 1,
  duration: 120_000,
  keepalive: 1000,
  deadtime: 5000,
  mode: "majority",
  fenceTrouble: 0,
  operator: 0,
  promotes: 0,
  runners: 2,
  witnesses: 1,
  spare: false,
  keepsConfig: false,
  links: 1,
  volumes: 1,
  together: false,
  blocks: 64,
  protocol: "C",
  metaDisk: "/nowhere",
  volatileCache: true,
  soleBoot: false,
  lateDisks: 0,
  lateFrames: 0,
  onIoError: "detach",
  diskTimeout: 0,
  afterPowerLoss: "wait",
  failback: "never",
  drift: 0,
  power: "none",
  faultInterval: 5000,
  ambush: 0,
  weights: Object.fromEntries(FAULTS.map((name) => [name, 0])) as Record<FaultName, number>,
  clients: 2,
  depth: 1,
  think: 500,
  patience: 3,
  hotBlocks: 4,
  writes: 0.5,
  commits: "",
  codecs: false,
  guards: false,
  ties: "",
  newGroup: false,
  theme: "",
  lasting: false,
  layout: "",
  edits: 0,
  replicas: 2,
  slowStart: 0,
  slowStop: 0,
  failbackAfter: 0,
  failureTimeout: 60,
  ping: 0,
  checks: false,
  follower: "",
  clientLink: false,
  shared: false,
  storeSlots: 0,
  seals: false,
  scrubEvery: 90_000,
  bootAlone: false,
  afterSplitBrain: "disconnect",
};

/** Derives the options of a world from a seed. */
export function drawOptions(seed: number, duration: number): Options {
  const options = withGuards(drawWithoutGuards(seed, duration));
  return SeededRandom.named(seed, "tied groups").is(0.06) ? withConstraints(options) : options;
}

/** Adds random ordering and colocation constraints to a world. */
export function withConstraints(options: Options): Options {
  const random = SeededRandom.named(options.seed, "ties");
  const hasFiles = options.volumes > 1 && !options.together;
  const ties = [
    "app:after:web",
    "app:togetherWith:web",
    "batch:neverWith:web",
    "batch:after:app",
    ...(hasFiles ? ["web:after:files", "files:togetherWith:web"] : []),
  ].filter(() => random.is(0.6)).join();
  // Halve the duration, because the additional groups double the cost of the simulation.
  const duration = options.duration / 2;
  return { ...options, duration, ties, newGroup: /app|batch/.test(ties) && random.is(0.25) };
}

/**
 * Enables guards if the world has restarts in place or crash loops. A hold matters only if it
 * exceeds deadtime, so half of these worlds use shorter timings.
 */
function withGuards(options: Options): Options {
  const { seed, weights } = options;
  if (weights.restart + weights.crashLoop === 0) return options;
  const random = SeededRandom.named(seed, "guards");
  const scale = random.is(0.5) ? 250 / options.keepalive : 1;
  return {
    ...options,
    guards: true,
    weights: { ...weights, restart: 3 * weights.restart, crashLoop: 2 * weights.crashLoop },
    duration: scale * options.duration,
    keepalive: scale * options.keepalive,
    deadtime: scale * options.deadtime,
    faultInterval: scale * options.faultInterval,
    think: scale * options.think,
  };
}

function drawWithoutGuards(seed: number, duration: number): Options {
  const random = SeededRandom.named(seed, "options");
  const keepalive = random.pick([1000, 2000, 2000]);
  const deadtime = keepalive * random.pick([4, 5, 5, 8]);
  const power = random.pick(["none", "none", "single", "many"] as const);
  const protocol = random.is(0.85) ? "C" : random.pick(["A", "B"] as const);
  const big = random.is(0.04);
  const weights = Object.fromEntries(
    FAULTS.map((name) => {
      if (THEMED_FAULTS.some((each) => each === name)) return [name, 0];
      const isLater = LATER_FAULTS.includes(name);
      const [draw, share] = isLater ? [SeededRandom.named(seed, name), 0.15] : [random, 0.45];
      return [name, draw.is(share) ? draw.between(0.2, 1) : 0];
    }),
  ) as Record<FaultName, number>;
  if (power === "none") weights.power = 0;
  if (power !== "many") weights.blackout = 0;
  weights.voterLoss *= 0.3;
  weights.diskLoss *= 0.3;
  weights.stopAll *= 0.3;
  weights.maintenance *= 0.5;
  // A node that loses its disk derives its next incarnation from the wall clock, which must
  // therefore not jump.
  if (weights.voterLoss > 0) weights.wallJump = 0;
  weights.blackout *= 0.3;
  const hanging = SeededRandom.named(seed, "hanging disks");
  const together = random.is(0.5);
  const volumes = random.is(0.15) ? 2 : 1;
  const large = random.is(0.03);
  return ofMode(seed, {
    ...DEFAULT_OPTIONS,
    seed,
    duration,
    keepalive,
    deadtime,
    runners: large ? 2 + random.below(6) : random.is(0.1) ? 3 : 2,
    witnesses: large ? 1 + random.below(8) : random.is(0.1) ? 3 : 1,
    spare: false,
    links: random.pick([1, 1, 2, 2, 3]),
    volumes,
    together,
    blocks: big ? 14 * 1024 : random.pick([32, 64, 64, 1100]),
    protocol,
    metaDisk: weights.grow > 0 && SeededRandom.named(seed, "metadata").is(0.5)
      ? "internal"
      : "/nowhere",
    volatileCache: power !== "none" || random.is(0.5),
    soleBoot: random.is(0.2),
    lateDisks: SeededRandom.named(seed, "late disks").is(0.3) ? 0.2 : 0,
    lateFrames: SeededRandom.named(seed, "late frames").is(0.3) ? 0.5 : 0,
    onIoError: random.is(0.7) ? "detach" : "hand-over",
    diskTimeout: weights.diskHang > 0 ? hanging.pick([0, 0.5, 1, 3]) : 0,
    afterPowerLoss: power === "many" && random.is(0.2) ? "go" : "wait",
    failback: random.is(0.3) ? "now" : "never",
    drift: random.is(0.6) ? 0.1 : random.is(0.5) ? 0.01 : 0,
    power,
    faultInterval: deadtime * random.pick([0.3, 1, 1, 2, 4]),
    ambush: random.pick([0, 0, 0.05, 0.2, 0.5]),
    weights,
    clients: 1 + random.below(3),
    depth: random.pick([1, 1, 2, 4]),
    think: deadtime * random.pick([0.05, 0.1, 0.2, 0.5]),
    patience: hanging.pick([3, 3, 3, 1, 0.2]),
    hotBlocks: random.pick([1, 2, 4, 8, 16]),
    // The codecs cannot encode the other protocol versions that simulated upgrades use.
    codecs: random.is(0.03) && weights.upgrade === 0,
    writes: random.pick([0.5, 0.5, 0.05]),
  });
}

/** Chooses the quorum mode. The modes `fencing` and `survivor` reduce the cluster to two nodes. */
function ofMode(seed: number, options: Options): Options {
  const random = SeededRandom.named(seed, "mode");
  const mode: QuorumMode = random.is(0.12) ? "fencing" : random.is(0.07) ? "survivor" : "majority";
  // Limit forced promotions to worlds with one group, because several groups could each need one in
  // the same era.
  const promotes = random.is(0.04) && (options.volumes === 1 || options.together)
    ? random.pick([0.1, 0.4])
    : 0;
  if (mode === "majority") {
    if (promotes > 0) return { ...options, promotes, runners: 2 };
    // An agent ignores a voter that its configuration omits. While a witness is being replaced, no
    // other voter may therefore lose its state.
    const { weights } = options;
    const spare = weights.configure > 0 && weights.voterLoss === 0 && random.is(0.7);
    const whole = { ...weights, voterRestore: 0, diskCopy: 0 };
    return { ...options, spare, weights: spare ? whole : weights };
  }
  const fenceTrouble = random.pick([0, 0.2, 0.5]);
  const operator = random.pick([0, 0, 0.3]);
  const pair: Options = {
    ...options,
    mode,
    fenceTrouble,
    operator,
    promotes,
    runners: 2,
    witnesses: 0,
  };
  if (mode === "survivor") return pair;
  // Fencing cuts the power, so power failures can occur at any time.
  return { ...pair, power: "many", volatileCache: true };
}

/** The milliseconds after which a simulated data plane runs its timers. */
export function tickPeriod({ deadtime }: Options): number {
  return Math.max(40, deadtime / 40);
}

/** The milliseconds for which the protocol lets a Primary wait for a silent passive node. */
export function toleranceOf({ deadtime, keepalive }: Options): number {
  return Math.max(deadtime / 6, 2.5 * keepalive, 500);
}

/** Formats the options as one line for a failure report. */
export function describeOptions(options: Options): string {
  const { weights, ...rest } = options;
  const faults = FAULTS.filter((name) => weights[name] > 0)
    .map((name) => `${name}:${weights[name].toFixed(2)}`).join(" ");
  const plain = Object.entries(rest).map(([key, value]) => `${key}=${value}`).join(" ");
  return `${plain} faults=[${faults}]`;
}
