/** Keeps the results of the endpoints in the state directory. Its loss affects only the statistics. */
import { type StatePath, statePath } from "../../base/state_entries.ts";
import { readState } from "../../os/disk/read_state.ts";
import { bootId } from "../../os/clock.ts";
import { stated } from "../../status/endpoints/history.ts";
import type { EndpointObserver } from "../../status/endpoints/observer.ts";
import { statedSpan } from "../../wire/network_shapes.ts";
import { count, flag, list, map, name, object, text } from "../../wire/shape.ts";
import { LazyFile } from "../../os/disk/lazy_file.ts";

const totals = object({
  age: count,
  length: count,
  measuredMs: count,
  downMs: count,
  outageCount: count,
}, "drop");

const group = object({
  blind: flag,
  estimated: flag,
  spans: map(name, list(statedSpan)),
  totals: list(totals),
}, "drop");

const shape = object({
  /** The time of day to which the ages of the spans refer. */
  at: count,
  /** The same moment on the monotonic clock of that boot, which cannot be set. */
  uptime: count,
  boot: text(0, 64),
  groups: map(name, group),
}, "drop");

/** The file of one node. `now` is always its monotonic time. */
export class HistoryFile {
  readonly #path: StatePath;
  readonly #file: LazyFile;

  constructor(directory: string) {
    this.#path = statePath(directory, "endpoints.json");
    this.#file = new LazyFile(this.#path);
  }

  /** Fills the observers, given by group, with what the previous agent stored. */
  restore(observers: ReadonlyMap<string, EndpointObserver>, now: number): void {
    const stored = readState(this.#path, shape);
    // Without the file, the other nodes send their results again.
    if (stored === null) return;
    const isSameBoot = stored.boot === bootId() && stored.uptime <= now;
    // A clock that was set back must not put the results into the future.
    const wallTime = Math.max(Date.now(), stored.at);
    const storedAt = isSameBoot ? stored.uptime : now - (wallTime - stored.at);
    const placed = <T extends { age: number; length: number }>({ age, length, ...rest }: T) => ({
      ...rest,
      start: storedAt - age,
      end: storedAt - age + length,
    });
    for (const [group, { blind, estimated, spans, totals }] of Object.entries(stored.groups)) {
      const observer = observers.get(group);
      if (observer === undefined) continue;
      observer.isBlind = blind;
      const { history } = observer;
      for (const [node, all] of Object.entries(spans)) history.spans.set(node, all.map(placed));
      history.totals.push(...totals.map(placed));
      if (estimated || !isSameBoot) history.estimate(now, stored.at + now - storedAt);
    }
  }

  /** Writes the file in the background. The promise resolves when that has ended. */
  store(observers: ReadonlyMap<string, EndpointObserver>, now: number): Promise<void> {
    const groups = [...observers].map(([group, { isBlind: blind, history }]) => {
      const spans = [...history.spans].map((
        [node, all],
      ) => [node, all.map((it) => stated(it, now))]);
      const [estimated, totals] = [
        history.isEstimated,
        history.totals.map((it) => stated(it, now)),
      ];
      return [group, { blind, estimated, totals, spans: Object.fromEntries(spans) }];
    });
    const moment = { at: Date.now(), uptime: Math.floor(now), boot: bootId() };
    this.#file.keep(JSON.stringify({ ...moment, groups: Object.fromEntries(groups) }));
    return this.#file.written();
  }
}
