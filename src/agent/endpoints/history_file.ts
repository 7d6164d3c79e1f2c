/** Keeps the results of the endpoints in the state directory. Its loss affects only the statistics. */
import { stated } from "../../status/endpoints/history.ts";
import type { EndpointObserver } from "../../status/endpoints/observer.ts";
import { statedSpan } from "../../wire/network_shapes.ts";
import { count, flag, list, map, name, object } from "../../wire/shape.ts";
import { LazyFile } from "../state/lazy_file.ts";

const FILE = "endpoints.json";

const shape = object({
  /** The time of day to which the ages of the spans refer. */
  at: count,
  groups: map(name, object({ blind: flag, spans: map(name, list(statedSpan)) }, "drop")),
}, "drop");

/** The file of one node. `now` is always its monotonic time. */
export class HistoryFile {
  readonly #path: string;
  readonly #file: LazyFile;

  constructor(directory: string) {
    this.#path = `${directory}/${FILE}`;
    this.#file = new LazyFile(this.#path);
  }

  /** Fills the observers, given by group, with what the previous agent stored. */
  restore(observers: ReadonlyMap<string, EndpointObserver>, now: number): void {
    let stored;
    try {
      stored = shape(JSON.parse(Deno.readTextFileSync(this.#path)), FILE);
    } catch {
      // The file is missing or damaged. The other nodes send their results again.
      return;
    }
    // A clock that was set back must not put the results into the future.
    const storedAt = now - Math.max(0, Date.now() - stored.at);
    for (const [group, { blind, spans }] of Object.entries(stored.groups)) {
      const observer = observers.get(group);
      if (observer === undefined) continue;
      observer.isBlind = blind;
      for (const [node, all] of Object.entries(spans)) {
        for (const span of all) observer.history.put(node, span, storedAt);
      }
    }
  }

  /** Writes the file in the background. The promise resolves when that has ended. */
  store(observers: ReadonlyMap<string, EndpointObserver>, now: number): Promise<void> {
    const groups = [...observers].map(([group, { isBlind: blind, history }]) => {
      const spans = [...history.spans].map((
        [node, all],
      ) => [node, all.map((it) => stated(it, now))]);
      return [group, { blind, spans: Object.fromEntries(spans) }];
    });
    this.#file.keep(JSON.stringify({ at: Date.now(), groups: Object.fromEntries(groups) }));
    return this.#file.written();
  }
}
