/**
 * Counts how often each resource has been restarted in place after a failure. The runner forgets a
 * restart when it leaves the restart window or the group stops, but a metric must only increase.
 */
import type { LogEvent } from "../../protocol/messages.ts";
import type { ResourceStatus } from "../../resource/runner/runner_types.ts";
import { boottimeMs } from "../../os/clock.ts";
import { recentCrashes } from "../../status/health/crashes.ts";

/** The restarts on this node since the agent started. */
export class RestartCounts {
  readonly #counts = new Map<string, number>();
  readonly #times = new Map<string, readonly number[]>();
  /** The resources that went down in maintenance mode, where that is an administrator's work. */
  readonly #maintained = new Set<string>();

  /** Counts an event of a group's runner if it reports a restart, and returns the event. */
  count(note: LogEvent, now = boottimeMs()): LogEvent {
    const { rule } = note;
    const key = `${note.group} ${note.known.resource}`;
    if (rule === "failed-held") this.#maintained.add(key);
    if (rule === "resource-back" || rule === "resource-start") this.#maintained.delete(key);
    if (rule !== "restart") return note;
    this.#counts.set(key, (this.#counts.get(key) ?? 0) + 1);
    if (this.#maintained.delete(key)) return note;
    this.#times.set(key, recentCrashes([...this.#times.get(key) ?? [], now], now));
    return note;
  }

  /** Adds the number of restarts to the status of a resource, if there were any. */
  describe(group: string, resource: ResourceStatus, now = boottimeMs()): ResourceStatus {
    const key = `${group} ${resource.id}`;
    const restarts = this.#counts.get(key);
    if (restarts === undefined) return resource;
    const recentRestarts = recentCrashes(this.#times.get(key) ?? [], now).length;
    return { ...resource, restarts, recentRestarts };
  }

  /** Forgets the recent restarts of a group after a cleanup. The totals remain. */
  clear(group: string): void {
    for (const key of this.#times.keys()) if (key.startsWith(`${group} `)) this.#times.delete(key);
  }
}
