/** Accumulates the snapshots of the agent. */
import { loggerOf } from "../../timeline/merge.ts";
import { KEPT } from "../../timeline/node_log.ts";
import type { MergedEvent, MergedLog } from "../../timeline/types.ts";
import type { Snapshot } from "../messages.ts";
import { withDetails } from "../public_status.ts";
import { History } from "./history.ts";
import type { Dashboard } from "./model.ts";

/** The events and the I/O history that the status port holds between snapshots. */
export class Recorder {
  readonly #history = new History();
  #events: readonly MergedEvent[] = [];

  /** Adds a snapshot. `now` is in monotonic milliseconds. */
  add(snapshot: Snapshot, now: number): Omit<Dashboard, "port" | "now"> {
    const reports = new Map(snapshot.reports);
    this.#history.add(now, reports);
    this.#addEvents(snapshot.log);
    return {
      document: withDetails(snapshot.document),
      reports,
      log: { ...snapshot.log, events: this.#events },
      series: this.#history.series(now),
    };
  }

  #addEvents({ events, full }: MergedLog): void {
    if (!full && events.length === 0) return;
    const byNode = Map.groupBy([...full ? [] : this.#events, ...events], loggerOf);
    this.#events = [...byNode.values()].flatMap((own) => own.slice(-KEPT))
      .sort((one, other) => one.time < other.time ? -1 : one.time > other.time ? 1 : 0);
  }
}
