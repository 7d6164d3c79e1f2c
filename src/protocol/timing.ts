/** The heartbeat field with which nodes adapt to each other's times. */

/** Durations in milliseconds, named as in the configuration. */
export interface HeartbeatTimes {
  readonly keepalive: number;
  readonly warntime: number;
  readonly deadtime: number;
}

/** The times that the sender needs, and the windows of its voter. See `voters/timing.ts`. */
export interface StatedTiming extends HeartbeatTimes {
  /** The length of the windows that the voter now opens. */
  readonly window: number;
  /** No window of the voter that may still be open is longer than this. */
  readonly longest: number;
}
