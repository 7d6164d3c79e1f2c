/** Detects that the I/O thread of a shared volume's Primary is blocked, which it cannot report itself. */
import type { LogEvent } from "../protocol/messages.ts";
import type { VolumeReport } from "../volume/types.ts";
import { type AttachmentSettings, noteAbout } from "./types.ts";

/** An idle thread wakes once a second, so a single check without activity proves nothing. */
const SILENT_CHECKS = 2;

/** Receives what the watch has found. */
export interface StallListener {
  /** The replica's last report, with `blocked` changed. */
  onReport(report: VolumeReport): void;
  /** Logs an event. */
  onNote(note: LogEvent): void;
}

/** Runs on the main thread. */
export class StallWatch {
  /** The replica's last report. */
  report: VolumeReport | null = null;
  readonly #settings: AttachmentSettings;
  readonly #listener: StallListener;
  #activity = 0;
  #silentChecks = 0;

  constructor(settings: AttachmentSettings, listener: StallListener) {
    this.#settings = settings;
    this.#listener = listener;
  }

  /** Must be called once a second, with a counter that changes whenever the thread runs. */
  check(activity: number): void {
    this.#silentChecks = activity === this.#activity ? this.#silentChecks + 1 : 0;
    this.#activity = activity;
    const blocked = this.#silentChecks >= SILENT_CHECKS;
    if (this.report?.role !== "Primary" || blocked === (this.report.blocked ?? false)) return;
    this.#listener.onReport(this.report = { ...this.report, blocked });
    if (!blocked) return;
    const text =
      `the I/O thread on ${this.#settings.node} is blocked, so I/O is paused on all nodes`;
    this.#listener.onNote(noteAbout(this.#settings, "warning", "primary-blocked", text));
  }
}
