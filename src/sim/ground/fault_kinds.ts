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
] as const;

/** Everything that may go wrong. */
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

/** One of {@linkcode FAULTS}. */
export type FaultName = typeof FAULTS[number];

/**
 * Those that the simulator learned later, and whatever it learns from now on: each is drawn from a stream of
 * its own, so that seeds from before there was such a thing still make the worlds that they made.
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
