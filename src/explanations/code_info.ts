/** The properties of a problem code. A new code has to state what it means for each command. */

/** A property that one part of the reporting acts on. */
export type Trait =
  /** Clients are not served, so other findings must not displace it from a heartbeat. */
  | "outage"
  /**
   * A node infers it from what it does not hear, which a busy node or an ordinary failover can cause
   * for a moment. Its advice that destroys data is therefore withheld at first.
   */
  | "inferred"
  /** A node that has just booted reports it on the console while it waits for other nodes. */
  | "boot-wait"
  /** A replica causes it merely by not being open yet. */
  | "opening"
  /** Its details explain the state of a group, so the dashboard does not repeat that explanation. */
  | "group-state"
  /** While it lasts, other problems of its subject are not listed or cannot be observed. */
  | "hides"
  /** A start on another node could change the data or serve the wrong data, so `apply` runs no drill. */
  | "data-doubt"
  /** It is listed only if there is no other warning. */
  | "residual";

/** What a problem means for the commands. They disregard it while it is only informational. */
export interface Meaning {
  /**
   * - `stops`: the update does not continue, because a restart could stop a group.
   * - `acknowledgeable`: it stops the update unless it is acknowledged.
   * - `waits`: it ends without an administrator, so the update waits without a time limit.
   * - `ignores`: the update continues.
   */
  readonly update: "stops" | "acknowledgeable" | "waits" | "ignores";
  /**
   * - `waits`: the run waits for its end, unless it is older and concerns nothing that is repaired.
   * - `halts`: like `waits`. If it is new, a replica was lost, so no further agent is restarted.
   * - `repairs`: every run must end it, even if it is older.
   * - `ignores`: waiting cannot end it, so the run only lists it in its verdict.
   */
  readonly apply: "waits" | "halts" | "repairs" | "ignores";
  readonly traits: readonly Trait[];
}

/** What all problems with one code have in common. */
export interface CodeInfo extends Meaning {
  /** The usual severity. The explanation mentions any exception. */
  readonly severity: "critical" | "warning" | "info";
  /** Whether such a problem is always planned, and therefore no alarm at first. */
  readonly planned?: true;
  /** The minutes after which a problem that is planned or harmless at first becomes an alarm. */
  readonly limit?: number;
  readonly explanation: string;
}

/** Time limits in minutes: of an outage, of an automatic step, and of an administrator's work. */
export const LIMITS = { outage: 1, step: 5, work: 240 } as const;

export function critical(meaning: Meaning, explanation: string): CodeInfo {
  return { ...meaning, severity: "critical", explanation };
}

export function warning(meaning: Meaning, explanation: string): CodeInfo {
  return { ...meaning, severity: "warning", explanation };
}

export function planned(meaning: Meaning, limit: number, explanation: string): CodeInfo {
  return { ...warning(meaning, explanation), planned: true, limit };
}

export function info(meaning: Meaning, explanation: string): CodeInfo {
  return { ...meaning, severity: "info", explanation };
}

export function brief(meaning: Meaning, explanation: string): CodeInfo {
  return { ...info(meaning, explanation), limit: LIMITS.step };
}
