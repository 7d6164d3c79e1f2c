/**
 * Notes what an agent does or awaits while a group is down. It only appends to lists in memory, so
 * it does not prolong the outage. All times are on the monotonic clock of the cluster core.
 */
import type { ReadonlyGroup, ReadonlyState } from "../../cluster/queries.ts";
import type { OutageTiming, ServingNode } from "../../protocol/outage_timing.ts";
import type { ResourceWork } from "../../resource/runner/group_ports.ts";
import { isSame, type Mark, spansOf } from "./spans.ts";
import { type Label, waitOf } from "./waits.ts";

/** A group can fail to start for days. Only this many of the newest marks of a list are kept. */
const MAX_MARKS = 512;
/** A smaller difference between the two clocks is not a pause, in milliseconds. */
const MIN_PAUSE = 200;

/** Records the outages of all groups on one agent. */
export class PhaseRecorder {
  readonly #waits = new Map<string, Mark[]>();
  readonly #work = new Map<string, Mark[]>();
  readonly #pauses: Mark[] = [];
  #lag = Infinity;

  /** Detects a pause of the agent. `running` is a clock that stops during a pause. */
  readClocks(now: number, running: number): void {
    const paused = now - running - this.#lag;
    this.#lag = now - running;
    if (paused < MIN_PAUSE) return;
    append(this.#pauses, now - paused, { kind: "paused" });
    append(this.#pauses, now, null);
  }

  /** Notes what the runner of a group is doing from now on. */
  work(group: string, work: ResourceWork, now: number): void {
    const marks = listOf(this.#work, group);
    if (work === "startFailed" && marks.at(-1)?.label?.kind === "settle") marks.pop();
    const last = marks.at(-1);
    if (work === "startFailed" && last?.label) last.label = { ...last.label, failed: true };
    append(marks, now, typeof work === "string" ? null : { kind: work.action, subject: work.id });
  }

  /** Examines a group that has been down since the time `since`. */
  follow(state: ReadonlyState, group: ReadonlyGroup, from: ServingNode, since: number): void {
    const marks = listOf(this.#waits, group.config.name);
    const { label, silentSince, lostEpoch } = waitOf(state, group, from.epoch);
    if (marks.length === 0 && from.node !== state.self.node) {
      // A quick stop is over before a heartbeat can report it.
      append(marks, since, { kind: "stop", epoch: from.epoch, peer: from.node });
    }
    const last = marks.at(-1);
    if (last?.label?.peer !== undefined && last.label.epoch === lostEpoch) {
      last.label = { ...last.label, failed: true };
      if (silentSince !== undefined) append(marks, silentSince, { kind: "detection" });
    }
    if (label.peer !== undefined) {
      // An owner that seemed to be lost was only late.
      const own = marks.findLastIndex((mark) => isSame(mark.label, label));
      if (own >= 0) marks.splice(own, Infinity, { at: marks[own]!.at, label });
    }
    append(marks, state.now, label);
  }

  /**
   * Returns the measurement of an outage that has lasted from `since` until now.
   *
   * @param isBlind whether the node was without quorum or paused during the outage
   */
  timing(
    { now, self }: ReadonlyState,
    group: string,
    { node, epoch }: ServingNode,
    since: number,
    isBlind: boolean,
  ): OutageTiming {
    const [marks, work] = [listOf(this.#waits, group), listOf(this.#work, group)];
    const pauses = this.#pauses;
    const { at: noticedAt = now, label: first = null } = marks[0] ?? {};
    // News that arrives at the end of a pause can date from any time during that pause.
    const pause = pauses.find(({ at, label }, index) =>
      label && at < since && since - pauses[index + 1]!.at < MIN_PAUSE && node !== self.node
    );
    const start = pause?.at ?? since;
    const leading: Mark = { at: start, label: since < noticedAt ? { kind: "detection" } : first };
    const full = [marks, work].filter(({ length }) => length === MAX_MARKS);
    const keptSince = Math.max(start, ...full.map((list) => list[0]!.at));
    const waits = [leading, ...marks].map((it) => ({ ...it, at: Math.max(it.at, keptSince) }));
    const spans = spansOf({ waits, work, pauses }, start, now);
    // A lost owner that has spent no time on a stop must not seem to have released the group.
    const isLost = first?.failed === true;
    if (first?.peer && !spans.some((it) => it.epoch === epoch)) spans.unshift({ ...first, ms: 0 });
    // An owner that this node could not hear may have served for longer, and one that it could hear
    // lost its lease at an unknown time.
    const isUndated = isLost && (isBlind || marks[1]?.at === start && !spans.some(isDetection));
    return { from: { node, epoch }, ...((pause || isUndated) && { approximate: true }), spans };
  }

  /** Discards the marks of a group that is not down, except for work that is in progress. */
  clear(group: string): void {
    this.#waits.delete(group);
    const work = this.#work.get(group);
    if (work?.at(-1)?.label) work.splice(0, work.length - 1);
    else this.#work.delete(group);
  }
}

function isDetection({ kind }: { readonly kind: string }): boolean {
  return kind === "detection";
}

function listOf(lists: Map<string, Mark[]>, group: string): Mark[] {
  if (!lists.has(group)) lists.set(group, []);
  return lists.get(group)!;
}

function append(marks: Mark[], at: number, label: Label | null): void {
  const last = marks.at(-1);
  if (isSame(last?.label, label)) return;
  marks.push({ at: Math.max(at, last?.at ?? at), label });
  if (marks.length > MAX_MARKS) marks.shift();
}
