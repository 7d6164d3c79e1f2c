/** One entry in the list of warnings. */

/** A condition that an administrator should know about. */
export interface Warning {
  /**
   * `error`: a service is down or data is at risk. `note`: the condition is intended, or resolves
   * automatically.
   */
  readonly level: "error" | "warning" | "note";
  /** May have several lines. Each line after the first begins with spaces. */
  readonly text: string;
}

/** Returns an entry of level `error`. */
export function error(text: string): Warning {
  return { level: "error", text };
}

/** Returns an entry of level `warning`. */
export function warning(text: string): Warning {
  return { level: "warning", text };
}
