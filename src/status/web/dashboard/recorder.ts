/** Accumulates the snapshots of the agent, and removes what the status port must not reveal. */
import type { ChangeFacts } from "../../../config/changes/change.ts";
import { loggerOf } from "../../timeline/merge.ts";
import { KEPT } from "../../timeline/node_log.ts";
import type { MergedEvent, MergedLog } from "../../timeline/types.ts";
import type { ConfigStatus, StatusDocument } from "../../types.ts";
import type { Snapshot } from "../messages.ts";
import { History } from "./history.ts";
import type { Dashboard } from "./model.ts";

/** The events and the I/O history that the Worker holds between snapshots. */
export class Recorder {
  readonly #history = new History();
  #events: readonly MergedEvent[] = [];

  /** Adds a snapshot. `now` is in monotonic milliseconds. */
  add(snapshot: Snapshot, now: number): Omit<Dashboard, "port" | "now"> {
    const reports = new Map(snapshot.reports);
    this.#history.add(now, reports);
    this.#addEvents(snapshot.log);
    return {
      document: withoutValues(snapshot.document),
      reports,
      log: { ...snapshot.log, events: this.#events },
      series: this.#history.series(now),
    };
  }

  #addEvents({ events, full }: MergedLog): void {
    if (!full && events.length === 0) return;
    const added = events.map((event) =>
      event.rule === "config-file" ? { ...event, text: placeOnly(event.text) } : event
    );
    const byNode = Map.groupBy([...full ? [] : this.#events, ...added], loggerOf);
    this.#events = [...byNode.values()].flatMap((own) => own.slice(-KEPT))
      .sort((one, other) => one.time < other.time ? -1 : one.time > other.time ? 1 : 0);
  }
}

/** The values of the configuration may be passwords, so they do not leave the machine. */
function withoutValues(document: StatusDocument): StatusDocument {
  const { config } = document;
  return config === undefined ? document : { ...document, config: keysOnly(config) };
}

function keysOnly({ problem, ...rest }: ConfigStatus): ConfigStatus {
  const { live, restart, refused } = rest.changes;
  const key = ({ brief }: ChangeFacts) => brief;
  return {
    ...rest,
    live: live.map(key),
    restart: restart.map(key),
    refused: refused.map(key),
    problem: problem === null ? null : placeOnly(problem),
  };
}

/** An error message about a place in a file may quote the text at that place. */
function placeOnly(text: string): string {
  return text.replace(/(:\d+:\d+): .*$/s, `$1: run "bascule check" for details`);
}
