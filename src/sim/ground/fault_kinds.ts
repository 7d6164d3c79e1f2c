/** The names of the faults that a random world can have. */

/** Faults that only the worlds of a theme have (`themes.ts`). */
export const THEMED_FAULTS = [
  "reach",
  "unfit",
  "unready",
  "selfFence",
  "groupFails",
  "reinstallWitness",
  "forcePromotion",
  "check",
  "store",
  "cable",
  "uplink",
  "role",
  "badSector",
  "rot",
  "lostWriteback",
  "repair",
  "rottenCopy",
  "breaks",
  "stall",
] as const;

/** All kinds of fault that can be generated randomly. */
export const FAULTS = [
  "kill",
  "fuse",
  "power",
  "blackout",
  "stopAll",
  "shutdown",
  "isolate",
  "pairCut",
  "split",
  "oneWay",
  "linkCut",
  "replicationCut",
  "sessionReset",
  "weather",
  "linkWeather",
  "pause",
  "pauseMain",
  "pauseWorker",
  "freeze",
  "slowDisk",
  "diskError",
  "diskFull",
  "diskUnreadable",
  "diskHang",
  "move",
  "standby",
  "maintenance",
  "configure",
  "upgrade",
  "wallJump",
  "serviceDies",
  "serviceFails",
  "serviceHangs",
  "serviceLies",
  "voterLoss",
  "diskLoss",
  "heal",
  "grow",
  "diskCopy",
  "voterRestore",
  "slowVotes",
  "narrow",
  "diskRestore",
  "restart",
  "crashLoop",
  "stopGroup",
  ...THEMED_FAULTS,
] as const;

/** The name of a kind of random fault. */
export type FaultName = typeof FAULTS[number];

/**
 * The kinds that were added after the first seeds were recorded. Each has its own random stream, so
 * that old seeds still produce the same worlds. New kinds belong here too.
 */
export const LATER_FAULTS: readonly FaultName[] = [
  "diskHang",
  "grow",
  "diskCopy",
  "voterRestore",
  "slowVotes",
  "narrow",
  "diskRestore",
  "restart",
  "crashLoop",
  "stopGroup",
  ...THEMED_FAULTS,
];
