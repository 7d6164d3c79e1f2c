/**
 * Dates the failure of a node. A node that loses power logs nothing, so only the silence that the
 * other nodes have observed shows when it stopped.
 */
import { loggerOf, timeOf } from "../timeline/merge.ts";
import type { MergedEvent } from "../timeline/types.ts";

/** A new agent may log events and send heartbeats this many milliseconds before `agent-started`. */
const STARTUP = 5000;

/** When something began. If `after` is set, it began at an unknown time between `after` and `at`. */
export interface Onset {
  readonly at: number;
  readonly after?: number;
}

/** Answers when a node was last known to be running. */
export class Silences {
  /** Each loss reads all events, so their times are parsed only once. */
  readonly #events: readonly { readonly event: MergedEvent; readonly at: number }[];
  readonly #found = new Map<string, Onset>();

  constructor(events: readonly MergedEvent[]) {
    this.#events = events.map((event) => ({ event, at: timeOf(event) }));
  }

  /** When a node stopped that was still running at `since`, and whose loss was certain at `by`. */
  onset(node: string, since: number, by: number): Onset {
    // Hundreds of groups can ask about the same loss.
    const key = `${node} ${by}`;
    const { at, after } = this.#found.get(key) ?? this.#search(node, by);
    this.#found.set(key, after === undefined ? { at } : { at, after });
    if (after !== undefined) return { at, after: Math.max(after, since) };
    return at < since - STARTUP ? { at: by, after: since } : { at: Math.max(at, since) };
  }

  #search(node: string, by: number): Onset {
    const heardAt = new Map<string, number>();
    let loggedAt = 0;
    let isQuickRestart = false;
    for (const { event, at } of this.#events) {
      const { rule, known: { silentForMs } } = event;
      if (at > by + STARTUP) break;
      const isEarly = at < by - STARTUP;
      if (loggerOf(event) === node) {
        if (!isEarly) continue;
        // An event of the node itself refutes every earlier report that it was down.
        loggedAt = at;
        heardAt.clear();
      }
      if (event.node !== node) continue;
      if (rule === "peer-alive" && isEarly) heardAt.delete(loggerOf(event));
      if (rule === "peer-restarted" && !isEarly) isQuickRestart = true;
      if (rule !== "peer-dead" && rule !== "peer-stopped") continue;
      const heard = at - Number(silentForMs ?? 0);
      if (heard <= by) heardAt.set(loggerOf(event), heard);
    }
    if (heardAt.size > 0) return { at: Math.max(...heardAt.values()) };
    return isQuickRestart ? { at: by } : { at: by, after: loggedAt };
  }
}
