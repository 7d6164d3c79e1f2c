/**
 * Counts how often each resource has been restarted in place after a failure. The runner forgets a
 * restart when it leaves the restart window or the group stops, but a metric must only increase.
 */
import type { Note } from "../../cluster/protocol/messages.ts";
import type { ResourceStatus } from "../../resource/runner/runner_types.ts";

/** The restarts on this node since the agent started. */
export class RestartCounts {
  readonly #counts = new Map<string, number>();

  /** Counts an event of a group's runner if it reports a restart, and returns the event. */
  count(note: Note): Note {
    if (note.rule !== "restart") return note;
    const key = `${note.group} ${note.known.resource}`;
    this.#counts.set(key, (this.#counts.get(key) ?? 0) + 1);
    return note;
  }

  /** Adds the number of restarts to the status of a resource, if there were any. */
  describe(group: string, resource: ResourceStatus): ResourceStatus {
    const restarts = this.#counts.get(`${group} ${resource.id}`);
    return restarts === undefined ? resource : { ...resource, restarts };
  }
}
