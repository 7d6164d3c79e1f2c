/**
 * Short worlds that each cover one subject. When every feature has its own small probability, the
 * important combinations almost never occur. A theme therefore fixes the features of its subject,
 * and the seed determines the rest. Every themed world ends with lasting faults.
 */
import { SeededRandom } from "./seeded_random.ts";
import type { FaultName } from "./fault_kinds.ts";
import { DEFAULT_OPTIONS, drawOptions, type Options } from "./options.ts";
import { regularCommits, rottenCopies, sickDisks } from "./disk_themes.ts";
import { type Sketch, WEB } from "./sketch.ts";

/** Every {@linkcode Theme}. */
export const THEMES = [
  "era",
  "pair",
  "push",
  "ties",
  "placement",
  "log",
  "volumes",
  "checks",
  "instances",
  "shared",
  "snapshots",
  "cables",
  "remnants",
  "outdated",
  "uplinks",
  "roles",
  "guarded",
  "sick",
  "settings",
  "copies",
  "commits",
  "retries",
  "stalls",
] as const;

/** The subject of a world. */
export type Theme = typeof THEMES[number];

/** A new cluster has this many deadtimes to start before anything goes wrong. */
export const QUIET_START = 4;
/** An edit of the file with its restarts takes at most this many deadtimes. */
export const EDIT_TIME = 12;
/** The length of the fault phase in a world without edits, in deadtimes. */
const TROUBLE = 12;

/** The values that the theme `settings` pushes. Its faults and time limits follow the longest. */
export const DEADTIMES: readonly number[] = [1500, 2500, 4000];

const TOGETHER = "app:togetherWith:web";
const OUTAGES: readonly FaultName[] = ["kill", "fuse", "shutdown", "isolate", "pairCut", "oneWay"];
/** Faults that delay the requests of an attachment. */
const STALLS: readonly FaultName[] = [
  "replicationCut",
  "sessionReset",
  "linkWeather",
  "narrow",
  "pause",
  "pauseMain",
  "pauseWorker",
  "freeze",
  "slowDisk",
  "slowVotes",
  "diskError",
];
const WEB_AND_APP = [`${WEB};app@n1=job2,ip2`, `${WEB};app@n2=job2,ip2`];
const TWO_VOLUMES = "web@n1=data,job1,logs,ip1";
const TWO_GROUPS = [`${WEB};files@n1=logs,ip2`, `${WEB};files@n2=logs,ip2`];
const NO_VOLUME = "web@n1=job1,ip1";

/** Fencing cuts the power, so power failures can occur at any time. */
const FENCING = { mode: "fencing", witnesses: 0, power: "many" } as const;

const SKETCHES: Readonly<Record<Theme, (random: SeededRandom) => Sketch>> = {
  era: (random) => ({
    layout: random.pick([WEB, NO_VOLUME, WEB_AND_APP[1]!, TWO_VOLUMES, ...TWO_GROUPS]),
    ...(random.is(0.15) && FENCING),
    always: ["forcePromotion"],
    sometimes: [...OUTAGES, "slowVotes", "voterRestore", "reinstallWitness"],
  }),
  pair: (random) => ({
    layout: random.pick([WEB, NO_VOLUME, ...WEB_AND_APP]),
    ...(random.is(0.8)
      ? { ...FENCING, fenceTrouble: random.pick([0, 0, 0, 0.4]), edits: random.is(0.3) ? 1 : 0 }
      : survivors(random)),
    operator: random.pick([0, 0, 0.5]),
    sometimes: [...OUTAGES, "move", "replicationCut", "groupFails"],
  }),
  push: (random) => ({
    layout: random.pick([WEB, WEB, TWO_VOLUMES, ...WEB_AND_APP]),
    ...(random.is(0.2) ? FENCING : { spare: random.is(0.2) }),
    edits: random.pick([1, 2, 2]),
    always: random.is(0.4) ? ["reinstallWitness"] : [],
    sometimes: ["kill", "isolate", "pairCut", "move"],
  }),
  settings: (random) => ({
    layout: `${random.pick([WEB, NO_VOLUME, NO_VOLUME])};deadtime:${random.pick(DEADTIMES)}`,
    deadtime: Math.max(...DEADTIMES),
    keepalive: Math.max(...DEADTIMES) / 4,
    ...(random.is(0.65) &&
      { ...(random.is(0.7) ? FENCING : survivors(random)), spare: random.is(0.8) }),
    guards: random.is(0.4),
    edits: random.pick([1, 2]),
    sometimes: [...OUTAGES, "move", "restart", "pause"],
  }),
  remnants: (random) => ({
    layout: `${random.pick([WEB, NO_VOLUME])};app@${random.pick(["n1", "n2", "n2"])}=ip2`,
    ...(random.is(0.2) ? FENCING : { runners: random.pick([2, 2, 3]) }),
    edits: 1,
    slowStop: 6,
    sometimes: [...OUTAGES, "move", "maintenance", "replicationCut", "slowVotes"],
  }),
  outdated: (random) => ({
    layout: random.pick([WEB, "app@n2=ip2", `${NO_VOLUME};app@n2=ip2`, ...WEB_AND_APP]),
    ...(random.is(0.2) ? FENCING : { runners: random.pick([2, 2, 3]) }),
    edits: random.pick([2, 2, 3]),
    sometimes: ["kill", "isolate", "pairCut", "move"],
  }),
  ties: (random) => ({
    layout: `${random.pick([WEB, NO_VOLUME, NO_VOLUME])};app@n1=job2,ip2`,
    ties: random.pick([
      "app:togetherWith:web",
      "app:togetherWith:web,app:after:web",
      "app:after:web,batch:neverWith:web",
      "app:togetherWith:web,batch:after:app",
    ]),
    runners: random.pick([2, 2, 2, 3]),
    guards: random.is(0.3),
    sometimes: [...OUTAGES, "move", "standby", "stopGroup", "groupFails", "restart"],
  }),
  retries: (random) => ({
    layout: `${random.pick([WEB, WEB, NO_VOLUME])};app@n1=job2,ip2`,
    ties: random.pick(["", "app:after:web", "app:neverWith:web", TOGETHER, TOGETHER]),
    ...(random.is(0.2) ? FENCING : { runners: random.pick([2, 2, 3]), guards: random.is(0.3) }),
    // No ban ends before the world does.
    failureTimeout: 1000,
    always: ["breaks"],
    sometimes: [...OUTAGES, "move", "standby", "stopGroup", "maintenance", "restart"],
  }),
  placement: (random) => ({
    layout: random.pick([WEB, NO_VOLUME]),
    failback: "now",
    failbackAfter: random.pick([0, 3]),
    ping: random.pick([0, 2]),
    replicas: random.is(0.15) ? 1 : 2,
    power: "many",
    sometimes: [...OUTAGES, "move", "reach", "unfit", "unready", "groupFails", "selfFence"],
  }),
  checks: (random) => ({
    layout: random.pick([WEB, WEB, NO_VOLUME]),
    checks: true,
    ...(random.is(0.2) ? FENCING : { runners: random.pick([2, 2, 3]), guards: random.is(0.3) }),
    ties: random.pick(["", "", "", "app:togetherWith:web"]),
    failback: random.pick(["never", "now"] as const),
    ping: random.pick([0, 2]),
    always: ["check"],
    sometimes: [...OUTAGES, "move", "reach", "standby", "restart", "replicationCut"],
  }),
  cables: (random) => ({
    layout: random.pick([WEB, WEB, NO_VOLUME]),
    links: 2,
    clientLink: random.is(0.75),
    ...(random.is(0.2) ? FENCING : { runners: random.pick([2, 2, 3]), guards: random.is(0.3) }),
    ties: random.pick(["", "", "app:togetherWith:web", "batch:neverWith:web"]),
    failback: random.pick(["never", "now"] as const),
    always: ["cable"],
    sometimes: [...OUTAGES, "move", "standby", "restart", "pause", "maintenance"],
  }),
  uplinks: (random) => {
    const shared = random.is(0.6);
    return {
      layout: shared ? random.pick([WEB, "web@n2=data,job1,ip1"]) : WEB,
      shared,
      hotBlocks: 8,
      links: 2,
      clientLink: random.is(0.5),
      ping: random.pick([0, 2, 2]),
      ...(random.is(0.2) ? FENCING : { runners: random.pick([2, 2, 3]), guards: random.is(0.3) }),
      ties: random.pick(["", "", "app:togetherWith:web", "web:togetherWith:app"]),
      failback: random.pick(["never", "now"] as const),
      sometimes: ["uplink", "kill", "move", "restart", "replicationCut"],
    };
  },
  roles: (random) => ({
    layout: `${random.pick([WEB, NO_VOLUME, NO_VOLUME])};app@n2=ip2`,
    follower: "app",
    ties: random.pick(["", "app:togetherWith:web", "app:togetherWith:web", "web:togetherWith:app"]),
    ...(random.is(0.2) ? FENCING : { runners: random.pick([2, 2, 3]), guards: random.is(0.3) }),
    failback: random.pick(["never", "now", "now"] as const),
    always: ["role"],
    sometimes: [...OUTAGES, "standby", "restart"],
  }),
  guarded: (random) => ({
    layout: random.pick([WEB, WEB, TWO_VOLUMES, ...WEB_AND_APP]),
    ...(random.is(0.2) && FENCING),
    guards: true,
    edits: random.pick([1, 2]),
    always: ["restart"],
    sometimes: ["kill", "isolate", "pairCut", "move"],
  }),
  instances: (random) => ({
    layout: `${random.pick([WEB, NO_VOLUME])};proxy@${random.pick(["*", "*", "n2"])}=job2`,
    ...(random.is(0.2) ? FENCING : { runners: random.pick([2, 3]) }),
    ...(random.is(0.6)
      ? { edits: random.pick([1, 2]), sometimes: ["kill", "isolate", "pairCut", "move"] }
      : {
        ties: random.pick(["", "web:after:proxy", "proxy:after:web"]),
        sometimes: [...OUTAGES, "standby", "stopGroup", "maintenance", "groupFails"],
      }),
  }),
  shared: (random) => ({
    layout: random.pick([WEB, "web@*=data,job1", "web@*=data,job1", "web@*=data,logs,job1"]),
    shared: true,
    power: random.pick(["none", "many"] as const),
    ...(random.is(0.15) ? FENCING : { runners: 3, witnesses: random.is(0.15) ? 2 : 0 }),
    guards: random.is(0.5),
    hotBlocks: 8,
    always: ["move"],
    sometimes: [...OUTAGES, ...STALLS, "power", "restart", "standby", "stopGroup", "maintenance"],
  }),
  // The volume has six chunks and a part of a seventh.
  snapshots: (random) => ({
    layout: WEB,
    blocks: 100,
    hotBlocks: 24,
    depth: random.pick([2, 6]),
    writes: 0.8,
    storeSlots: random.pick([4, 12, 48, 48]),
    codecs: random.is(0.1),
    ...(random.is(0.2) ? splitBrains(random) : storageFaults(random)),
  }),
  // The activity log has 12 slots, and the volume 20 extents.
  log: (random) => ({
    layout: WEB,
    blocks: 20 * 1024,
    hotBlocks: 200,
    clients: 2,
    depth: 4,
    writes: 0.9,
    power: random.pick(["none", "none", "many"] as const),
    always: ["fuse"],
    sometimes: ["kill", "power", "replicationCut", "sessionReset", "slowDisk", "move"],
  }),
  sick: sickDisks,
  copies: rottenCopies,
  commits: regularCommits,
  stalls: shortStalls,
  volumes: (random) => ({
    layout: random.pick([TWO_VOLUMES, TWO_VOLUMES, TWO_VOLUMES, ...TWO_GROUPS]),
    slowStart: random.pick([0, 2, 2]),
    sometimes: [...OUTAGES, "move", "replicationCut", "sessionReset", "maintenance", "standby"],
  }),
};

/** Heartbeats are frequent and the clients busy, so that a Primary drops its peer long before `deadtime`. */
function shortStalls(random: SeededRandom): Sketch {
  const deadtime = random.pick([2000, 3000, 3000, 6000]);
  const shared = random.is(0.2);
  return {
    layout: shared ? WEB : random.pick([WEB, WEB, TWO_VOLUMES, ...TWO_GROUPS]),
    shared,
    deadtime,
    keepalive: deadtime / random.pick([10, 15]),
    protocol: shared ? "C" : random.pick(["A", "C", "C", "C"] as const),
    ping: random.pick([0, 0, 2]),
    power: random.pick(["none", "many"] as const),
    guards: random.is(0.3),
    think: deadtime / 20,
    faultInterval: deadtime * random.pick([0.5, 1]),
    always: ["stall"],
    sometimes: [...OUTAGES, ...STALLS, "power", "move", "restart"],
  };
}

/** The replicas diverge, and one of them is discarded in the end. */
function splitBrains(random: SeededRandom): Sketch {
  const sometimes: FaultName[] = [...OUTAGES, "store"];
  if (random.is(0.5)) return { always: ["forcePromotion"], sometimes };
  return { mode: "survivor", witnesses: 0, always: ["isolate"], sometimes };
}

/** Crashes, and the faults of stores, disks and replication. */
function storageFaults(random: SeededRandom): Sketch {
  const shared = random.is(0.15);
  // A Primary whose clock stood still may take a snapshot of the past, as it may answer a read.
  const stalls = STALLS.filter((name) => name !== "freeze");
  const disks: FaultName[] = shared ? [] : ["diskFull", "diskUnreadable", "diskLoss", "grow"];
  return {
    shared,
    protocol: shared ? "C" : random.pick(["A", "B", "C", "C", "C"] as const),
    power: random.pick(["none", "many", "many"] as const),
    guards: random.is(0.3),
    metaDisk: random.pick(["internal", DEFAULT_OPTIONS.metaDisk]),
    faultInterval: random.pick([2000, 5000]),
    always: random.is(0.7) ? ["fuse", "store"] : ["fuse"],
    sometimes: [...OUTAGES, ...stalls, ...disks, "power", "blackout", "move", "restart"],
  };
}

function survivors(random: SeededRandom): Partial<Options> {
  return {
    mode: "survivor",
    witnesses: 0,
    bootAlone: random.is(0.3),
    afterSplitBrain: random.pick(
      [
        "disconnect",
        "discard-zero-changes",
        "discard-younger-primary",
        "discard-least-changes",
      ] as const,
    ),
  };
}

/** Draws a world of a theme. */
export function drawThemed(theme: Theme, seed: number): Options {
  const random = SeededRandom.named(seed, `theme ${theme}`);
  const { always = [], sometimes, ...sketch } = SKETCHES[theme](random);
  const { edits = 0, layout = "" } = sketch;
  const [keepalive, deadtime] = [500, sketch.deadtime ?? random.pick([2000, 2000, 2500])];
  const weights = { ...DEFAULT_OPTIONS.weights };
  // In some worlds the last faults meet a cluster to which nothing else has happened.
  const share = random.pick([0, 0.3, 0.6]);
  for (const name of sometimes) weights[name] = random.is(share) ? random.between(0.2, 1) : 0;
  for (const name of always) weights[name] = 2;
  const isCalm = Object.values(weights).every((weight) => weight === 0);
  const trouble = edits > 0 ? edits * EDIT_TIME : isCalm ? 0 : TROUBLE;
  return {
    ...DEFAULT_OPTIONS,
    seed,
    keepalive,
    deadtime,
    duration: (QUIET_START + trouble) * deadtime,
    theme,
    lasting: true,
    keepsConfig: true,
    volumes: edits > 0 || layout.includes("logs") ? 2 : layout.includes("data") ? 1 : 0,
    links: random.pick([1, 1, 2]),
    drift: random.pick([0, 0.1]),
    onIoError: random.is(0.8) ? "detach" : "hand-over",
    failureTimeout: random.pick([5, 60]),
    faultInterval: deadtime * random.pick([2, 4]),
    ambush: random.pick([0, 0.05, 0.2]),
    weights,
    clients: 1,
    think: deadtime / 4,
    // A client that has asked a frozen Primary soon tries the other one.
    patience: 0.3,
    ...sketch,
  };
}

/** Draws a world of a theme or, without one, a world with `duration` milliseconds of random faults. */
export function drawWorld(seed: number, duration: number, theme?: Theme): Options {
  return theme === undefined ? drawOptions(seed, duration) : drawThemed(theme, seed);
}
