/**
 * The options of the world that a seed produces without a theme. Each seed omits some faults
 * entirely and gives the others its own weights ("swarm testing", Groce et al. 2012), because a
 * world in which every fault occurs constantly never reaches the rare states.
 */

import type { QuorumMode, ReplicationProtocol, SplitBrainPolicy } from "../../config/types.ts";
import { SeededRandom } from "./seeded_random.ts";
import { type FaultName, FAULTS, LATER_FAULTS, THEMED_FAULTS } from "./fault_kinds.ts";

/** A world, as its seed draws it. Durations in milliseconds. */
export interface Options {
  readonly seed: number;
  /** How long things go wrong, before everything is repaired. */
  readonly duration: number;
  readonly keepalive: number;
  readonly deadtime: number;
  readonly mode: QuorumMode;
  /** Share of fences that fail, take long, or lose their answer. */
  readonly fenceTrouble: number;
  /** Probability with which a person who looks in states that a machine is off. */
  readonly operator: number;
  /** Probability with which a person who looks in forces a promotion. */
  readonly promotes: number;
  /** Machines with a replica come first: always two; then others that may run groups, then witnesses. */
  readonly runners: number;
  readonly witnesses: number;
  /** One more witness waits outside, for an operator to put it in the place of the last one. */
  readonly spare: boolean;
  readonly links: number;
  readonly volumes: number;
  /** Whether all volumes are in one group. */
  readonly together: boolean;
  /** Of each volume. */
  readonly blocks: number;
  readonly protocol: ReplicationProtocol;
  /** Of every replica: `internal`, behind the data, or a disk. */
  readonly metaDisk: string;
  readonly volatileCache: boolean;
  readonly soleBoot: boolean;
  /** Share of the starts of an agent at which a disk comes late. */
  readonly lateDisks: number;
  /** Share of the frames held up on a replaced connection that come after all. */
  readonly lateFrames: number;
  readonly onIoError: "detach" | "hand-over";
  /** A disk has failed that is silent for so long, times deadtime; 0: none ever has. */
  readonly diskTimeout: number;
  readonly afterPowerLoss: "wait" | "go";
  readonly failback: "never" | "now";
  /** Clocks run by up to this share fast or slow. */
  readonly drift: number;
  /** `none`: machines keep power; `single`: one at a time, when all is well; `many`: at any time. */
  readonly power: "none" | "single" | "many";
  readonly faultInterval: number;
  /** Probability of a fault at each moment at which something is decided. */
  readonly ambush: number;
  readonly weights: Readonly<Record<FaultName, number>>;
  /** Of each volume. */
  readonly clients: number;
  /** Requests that a client has under way at most. */
  readonly depth: number;
  readonly think: number;
  /** Times deadtime after which a request ends in an error for its client, whatever becomes of it. */
  readonly patience: number;
  /** Blocks that clients touch. */
  readonly hotBlocks: number;
  /** Share of requests that write: where it is small, what one Primary left behind is read by the next. */
  readonly writes: number;
  /** Messages pass through the codecs of the wire. */
  readonly codecs: boolean;
  /** What a run started outlives it, and may be adopted. */
  readonly guards: boolean;
  /** Witnesses vote as the first release does. */
  readonly releasedWitnesses: boolean;
  /** Such as `app:after:web,batch:neverWith:web`. Groups that only this names have no volumes. */
  readonly ties: string;
  /** The first runs begin without the last group, and without ties: a push brings them. */
  readonly newGroup: boolean;
  /** The subject of the world (`themes.ts`); empty: it has none. */
  readonly theme: string;
  /** The world ends with faults that are not repaired, and the groups must run in spite of them. */
  readonly lasting: boolean;
  /** The groups of the first file, see `layout.ts`. Empty: they follow from `volumes` and `runners`. */
  readonly layout: string;
  /** How many times an operator edits the layout. */
  readonly edits: number;
  /** Of each volume. */
  readonly replicas: number;
  /** Longest start of a process, times deadtime. */
  readonly slowStart: number;
  /** Times deadtime; above 0 it replaces `failback`. */
  readonly failbackAfter: number;
  /** Times deadtime. */
  readonly failureTimeout: number;
  /** Number of ping targets. */
  readonly ping: number;
  /** Whether group web has a required check and two weighted ones. */
  readonly checks: boolean;
  /** Link 0 uses the interface of the virtual IP addresses. */
  readonly clientLink: boolean;
  /** Whether the volumes of the layout are shared. */
  readonly shared: boolean;
  /** The chunks that fit into each snapshot store. 0: replicas have no stores. */
  readonly storeSlots: number;
  readonly bootAlone: boolean;
  readonly afterSplitBrain: SplitBrainPolicy;
}

/** A world in which nothing goes wrong: what a saved world leaves out is as here. */
export const PLAIN: Options = {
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
  codecs: false,
  guards: false,
  releasedWitnesses: false,
  ties: "",
  newGroup: false,
  theme: "",
  lasting: false,
  layout: "",
  edits: 0,
  replicas: 2,
  slowStart: 0,
  failbackAfter: 0,
  failureTimeout: 60,
  ping: 0,
  checks: false,
  clientLink: false,
  shared: false,
  storeSlots: 0,
  bootAlone: false,
  afterSplitBrain: "disconnect",
};

/** Draws a world. */
export function drawOptions(seed: number, duration: number): Options {
  const options = withGuards(drawWithoutGuards(seed, duration));
  return SeededRandom.named(seed, "tied groups").is(0.06) ? withTies(options) : options;
}

/** The same world with groups that are tied to each other. */
export function withTies(options: Options): Options {
  const chance = SeededRandom.named(options.seed, "ties");
  const hasFiles = options.volumes > 1 && !options.together;
  const ties = [
    "app:after:web",
    "app:togetherWith:web",
    "batch:neverWith:web",
    "batch:after:app",
    ...(hasFiles ? ["web:after:files", "files:togetherWith:web"] : []),
  ].filter(() => chance.is(0.6)).join();
  // More groups cost twice as much.
  const duration = options.duration / 2;
  return { ...options, duration, ties, newGroup: /app|batch/.test(ties) && chance.is(0.25) };
}

/** Where agents come back in place. A hold matters only beyond deadtime, so half of these worlds run quicker. */
function withGuards(options: Options): Options {
  const { seed, weights } = options;
  if (weights.restart + weights.crashLoop === 0) return options;
  const chance = SeededRandom.named(seed, "guards");
  const scale = chance.is(0.5) ? 250 / options.keepalive : 1;
  return {
    ...options,
    guards: true,
    releasedWitnesses: chance.is(0.25),
    weights: { ...weights, restart: 3 * weights.restart, crashLoop: 2 * weights.crashLoop },
    duration: scale * options.duration,
    keepalive: scale * options.keepalive,
    deadtime: scale * options.deadtime,
    faultInterval: scale * options.faultInterval,
    think: scale * options.think,
  };
}

function drawWithoutGuards(seed: number, duration: number): Options {
  const chance = SeededRandom.named(seed, "options");
  const keepalive = chance.pick([1000, 2000, 2000]);
  const deadtime = keepalive * chance.pick([4, 5, 5, 8]);
  const power = chance.pick(["none", "none", "single", "many"] as const);
  const protocol = chance.is(0.85) ? "C" : chance.pick(["A", "B"] as const);
  const big = chance.is(0.04);
  const weights = Object.fromEntries(
    FAULTS.map((name) => {
      if (THEMED_FAULTS.some((each) => each === name)) return [name, 0];
      const isLater = LATER_FAULTS.includes(name);
      const [draw, share] = isLater ? [SeededRandom.named(seed, name), 0.15] : [chance, 0.45];
      return [name, draw.is(share) ? draw.between(0.2, 1) : 0];
    }),
  ) as Record<FaultName, number>;
  if (power === "none") weights.power = 0;
  if (power !== "many") weights.blackout = 0;
  weights.voterLoss *= 0.3;
  weights.diskLoss *= 0.3;
  weights.stopAll *= 0.3;
  weights.maintenance *= 0.5;
  // Whose state is lost with its disk takes the wall clock's word for how often it was started.
  if (weights.voterLoss > 0) weights.wallJump = 0;
  weights.blackout *= 0.3;
  const hanging = SeededRandom.named(seed, "hanging disks");
  const together = chance.is(0.5);
  const volumes = chance.is(0.15) ? 2 : 1;
  const large = chance.is(0.03);
  return ofMode(seed, {
    ...PLAIN,
    seed,
    duration,
    keepalive,
    deadtime,
    runners: large ? 2 + chance.below(6) : chance.is(0.1) ? 3 : 2,
    witnesses: large ? 1 + chance.below(8) : chance.is(0.1) ? 3 : 1,
    spare: false,
    links: chance.pick([1, 1, 2, 2, 3]),
    volumes,
    together,
    blocks: big ? 14 * 1024 : chance.pick([32, 64, 64, 1100]),
    protocol,
    metaDisk: weights.grow > 0 && SeededRandom.named(seed, "metadata").is(0.5)
      ? "internal"
      : "/nowhere",
    volatileCache: power !== "none" || chance.is(0.5),
    soleBoot: chance.is(0.2),
    lateDisks: SeededRandom.named(seed, "late disks").is(0.3) ? 0.2 : 0,
    lateFrames: SeededRandom.named(seed, "late frames").is(0.3) ? 0.5 : 0,
    onIoError: chance.is(0.7) ? "detach" : "hand-over",
    diskTimeout: weights.diskHang > 0 ? hanging.pick([0, 0.5, 1, 3]) : 0,
    afterPowerLoss: power === "many" && chance.is(0.2) ? "go" : "wait",
    failback: chance.is(0.3) ? "now" : "never",
    drift: chance.is(0.6) ? 0.1 : chance.is(0.5) ? 0.01 : 0,
    power,
    faultInterval: deadtime * chance.pick([0.3, 1, 1, 2, 4]),
    ambush: chance.pick([0, 0, 0.05, 0.2, 0.5]),
    weights,
    clients: 1 + chance.below(3),
    depth: chance.pick([1, 1, 2, 4]),
    think: deadtime * chance.pick([0.05, 0.1, 0.2, 0.5]),
    patience: hanging.pick([3, 3, 3, 1, 0.2]),
    hotBlocks: chance.pick([1, 2, 4, 8, 16]),
    // This program's codecs write no version but its own.
    codecs: chance.is(0.03) && weights.upgrade === 0,
    writes: chance.pick([0.5, 0.5, 0.05]),
  });
}

/** Draws the quorum mode, and what a pair has instead of other witnesses and runners. */
function ofMode(seed: number, options: Options): Options {
  const chance = SeededRandom.named(seed, "mode");
  const mode: QuorumMode = chance.is(0.12) ? "fencing" : chance.is(0.07) ? "survivor" : "majority";
  // Several groups may need a promotion each, in an era: one group, then.
  const promotes = chance.is(0.04) && (options.volumes === 1 || options.together)
    ? chance.pick([0.1, 0.4])
    : 0;
  if (mode === "majority") {
    if (promotes > 0) return { ...options, promotes, runners: 2 };
    // An agent that is started with a file that leaves a voter out does not hear that one any more: then
    // no other may be lost before the file is pushed.
    const { weights } = options;
    const spare = weights.configure > 0 && weights.voterLoss === 0 && chance.is(0.7);
    const whole = { ...weights, voterRestore: 0, diskCopy: 0 };
    return { ...options, spare, weights: spare ? whole : weights };
  }
  const fenceTrouble = chance.pick([0, 0.2, 0.5]);
  const operator = chance.pick([0, 0, 0.3]);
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
  // To be switched off is to lose power, at any time.
  return { ...pair, power: "many", volatileCache: true };
}

/** The options in one line, for a failure. */
export function describeOptions(options: Options): string {
  const { weights, ...rest } = options;
  const faults = FAULTS.filter((name) => weights[name] > 0)
    .map((name) => `${name}:${weights[name].toFixed(2)}`).join(" ");
  const plain = Object.entries(rest).map(([key, value]) => `${key}=${value}`).join(" ");
  return `${plain} faults=[${faults}]`;
}
