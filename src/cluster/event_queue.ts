/**
 * Collects the events of many groups, so that the core handles them in one step.
 *
 * While a node starts, stops or enters standby, every step reviews every group (`scope.ts`). One step
 * per message would then take a time that grows with the square of their number, and the leases would
 * expire meanwhile. To the protocol, an event that waits here is only a message that arrives later.
 */
import type { ClusterEvent } from "../protocol/events.ts";
import type { ReadonlyState } from "./state/cluster_state.ts";

/**
 * The batching delay grows by one millisecond for this many groups. With fewer groups, events do
 * not wait.
 */
const GROUPS_PER_MILLISECOND = 8;

/** How long an event of one group may wait for further events, in milliseconds. */
export function batchTime({ groups, timing }: ReadonlyState): number {
  return Math.min(Math.floor(groups.size / GROUPS_PER_MILLISECOND), timing.keepalive / 8);
}

/** The events that the core has not seen yet. Their order never changes. */
export class EventQueue {
  readonly #state: ReadonlyState;
  readonly #events: ClusterEvent[] = [];
  #dueAt = Infinity;

  constructor(state: ReadonlyState) {
    this.#state = state;
  }

  /** The time at which the waiting events must be handled; Infinity if there are none. */
  get dueAt(): number {
    return this.#dueAt;
  }

  /** Appends an event. Heartbeats, ticks and other events of the whole node are due immediately. */
  add(event: ClusterEvent, now: number): void {
    const wait = subjectOf(event) === null ? 0 : batchTime(this.#state);
    this.#events.push(event);
    this.#dueAt = Math.min(this.#dueAt, wait === 0 ? -Infinity : now + wait);
  }

  /** Removes and returns the events of the next step, or null if none is due. */
  take(now: number): ClusterEvent[] | null {
    if (now < this.#dueAt) return null;
    const subjects = new Set<string>();
    for (const event of batchTime(this.#state) === 0 ? [] : this.#events) {
      const subject = subjectOf(event);
      if (subject === null || subjects.has(subject)) break;
      subjects.add(subject);
    }
    const batch = this.#events.splice(0, Math.max(1, subjects.size));
    if (this.#events.length === 0) this.#dueAt = Infinity;
    return batch;
  }
}

/**
 * Two events with the same subject never share a step, because the second could hide the first from
 * the core. Returns null for an event that needs a step of its own.
 */
function subjectOf(event: ClusterEvent): string | null {
  switch (event.type) {
    case "frame": {
      const { body, node, seq } = event.frame;
      if (body.type === "HEARTBEAT" || body.register === "cluster") return null;
      return `frame ${node} ${event.link} ${seq}`;
    }
    case "started":
    case "flushed":
    case "stopped":
    case "swept":
    case "handoverPrepared":
    case "searched":
      return `group ${event.group}`;
    case "replica":
    case "minted":
      return `${event.type} ${event.volume}`;
    case "shrink":
    case "grow":
      return `members ${event.volume}`;
    default:
      return null;
  }
}
