/**
 * Limits the rate of a resync or verification while clients are working.
 *
 * Without clients, only the configured ceiling applies. With clients, the limit falls while their
 * requests take more than `latencyFactor` times their baseline latency, and rises otherwise. To
 * measure the baseline, copying pauses briefly every few seconds. The limit never falls below a
 * fraction of the best sustained rate, so a resync under load finishes in a predictable time.
 *
 * Clients that hardly wait for the volume have little time to lose, whatever the ratio of their latencies
 * is. They only get small batches, because the group cannot fail over until a resync has finished.
 */

import type { ResyncSettings } from "../../config/types.ts";
import { ClientLatency } from "./client_latency.ts";
import { CopyRate } from "./copy_rate.ts";

/** The length of one measurement window, in milliseconds. */
const WINDOW = 200;
/**
 * While clients are active, copying pauses after this many windows to measure their baseline
 * latency.
 */
const PAUSE_EVERY = 20;
/** The maximum length of a pause, in windows. */
const MAX_PAUSE_WINDOWS = 3;
/** Clients count as idle if no request has completed for this many milliseconds. */
const BUSY_FOR = 1000;
/** Clients hardly wait if their latencies add up to less than this share of a window. */
const LIGHT_LOAD = 0.25;
/** Such a load counts as steady after this many windows, each of which has completed a request. */
const LIGHT_WINDOWS = 3;
/** The lowest value of the adaptive limit, in bytes per second. */
const MIN_RATE = 4 * 1024 * 1024;
/** Its highest value. It rises while nothing is copied, so a short resync runs at full speed. */
const MAX_RATE = 16 * 1024 ** 3;
/** The size of the token bucket, in milliseconds of copying at the limit. */
const BURST = 50;
const SLOWER = 0.7;
const FASTER = 1.15;

/** The number of blocks in a batch, and the number of concurrent batches. */
export interface BatchLimits {
  readonly blocks: number;
  readonly window: number;
}
/**
 * Without clients, large batches hide the round-trip time. With clients, small batches keep their
 * waits short.
 */
const IDLE: BatchLimits = { blocks: 256, window: 8 };
const BUSY: BatchLimits = { blocks: 32, window: 4 };

/** The rate limit of a resync or verification. All times are in milliseconds. */
export class ResyncThrottle {
  settings: ResyncSettings;
  /** This volume's share of the node's total resync rate, in bytes per second. */
  #ceiling = Infinity;
  #windowFrom: number;
  readonly #rate = new CopyRate();
  readonly #transfers = new ClientLatency();
  /** Flushes take much longer, so a common mean would mainly follow their share of the requests. */
  readonly #flushes = new ClientLatency();
  readonly #latencies = [this.#transfers, this.#flushes];
  /** Whether a batch or a checkpoint was in progress during this window. */
  #copied = false;
  /** The number of measurement windows since the last pause began or ended. */
  #windows = 0;
  /** The number of windows with a light load since the last one with a heavier load. */
  #lightWindows = 0;
  /** The time until which clients count as active. */
  #busyUntil = 0;
  #pausing = false;
  #limit = Infinity;
  #tokens = 0;
  #filledAt: number;

  constructor(settings: ResyncSettings, now: number) {
    this.settings = settings;
    this.#windowFrom = now;
    this.#filledAt = now;
  }

  /** The measured rate in bytes per second, smoothed over about a second. */
  get rate(): number {
    return this.#rate.average;
  }

  /** The current limit in bytes per second, or Infinity. */
  get limit(): number {
    return Math.min(this.#limit, this.#ceiling, this.settings.rateMax ?? Infinity);
  }

  /** The rate below which client latency does not push the limit, in bytes per second. */
  get floor(): number {
    return Math.max(MIN_RATE, this.#rate.best * this.settings.floor);
  }

  get baselineLatency(): number {
    return this.#transfers.baseline;
  }

  /** Set by the agent, which divides the node's total resync rate among its volumes. */
  set ceiling(bytesPerSecond: number) {
    this.#ceiling = bytesPerSecond;
  }

  /** Whether clients have completed requests recently. */
  get hasClients(): boolean {
    return this.#limit !== Infinity;
  }

  /** The batch size and concurrency to use now. */
  get batchLimits(): BatchLimits {
    return this.#limit === Infinity ? IDLE : BUSY;
  }

  /** Resets the measured rate at the start of a resync or verification. */
  begin(now: number): void {
    this.#rate.beginPass();
    this.#windowFrom = now;
    this.#filledAt = now;
    this.#tokens = this.limit === Infinity ? 0 : this.limit * BURST / 1000;
    this.#pause(false);
  }

  /** Records the latency of a completed client request. */
  recordLatency(latency: number, isFlush = false): void {
    (isFlush ? this.#flushes : this.#transfers).record(latency);
  }

  /** Whether another batch may start now. */
  allows(now: number): boolean {
    if (this.#pausing) return false;
    const { limit } = this;
    if (limit === Infinity) return true;
    const maxTokens = limit * BURST / 1000;
    this.#tokens = Math.min(maxTokens, this.#tokens + limit * (now - this.#filledAt) / 1000);
    this.#filledAt = now;
    return this.#tokens > 0;
  }

  /** Charges a new batch to the token bucket. */
  started(bytes: number): void {
    if (this.limit !== Infinity) this.#tokens -= bytes;
    this.#copied = true;
  }

  /** Adds finished blocks to the measured rate. */
  done(bytes: number, how: "sent" | "compared"): void {
    this.#rate.add(bytes, how === "sent");
    this.#copied = true;
  }

  /**
   * Adjusts the limit at the end of each window. `inFlight` counts batches and checkpoints.
   */
  tick(now: number, inFlight: number): void {
    if (inFlight > 0) this.#copied = true;
    const elapsed = now - this.#windowFrom;
    if (elapsed < WINDOW) return;
    this.#rate.endWindow(elapsed);
    // Only completed requests count, because slowing down would not help a request that waits for
    // the resync to end.
    if (this.#latencies.some(({ isActive }) => isActive)) this.#busyUntil = now + BUSY_FOR;
    if (now < this.#busyUntil) this.#adjustLimit(elapsed);
    else this.#limit = Infinity;
    if (this.#limit === Infinity) this.#pausing = false;
    this.#windowFrom = now;
    for (const each of this.#latencies) each.beginWindow();
    this.#copied = inFlight > 0;
  }

  /** Adjusts the limit to the latency of active clients. */
  #adjustLimit(elapsed: number): void {
    if (!this.#copied) this.#latencies.forEach((each) => each.learnBaseline());
    const isLight = this.#transfers.total + this.#flushes.total < LIGHT_LOAD * elapsed;
    const isActive = this.#latencies.some((each) => each.isActive);
    if (isActive) this.#lightWindows = isLight ? this.#lightWindows + 1 : 0;
    const measured = isLight ? [] : this.#latencies.filter(({ isMeasured }) => isMeasured);
    const comparable = measured.filter(({ baseline }) => baseline > 0);
    if (this.#limit === Infinity) {
      // Clients have just become active, so start from the lowest limit unless they hardly wait.
      this.#limit = isLight ? MAX_RATE : this.floor;
      this.#pause(false);
    } else if (this.#pausing) {
      // The baseline needs a window without copying, so batches from before the pause must finish
      // first.
      this.#windows++;
      if (!this.#copied || this.#windows >= MAX_PAUSE_WINDOWS) this.#pause(false);
    } else if (!this.#copied && this.#lightWindows >= LIGHT_WINDOWS) {
      // The first requests after a failover are slow, and the limit needs seconds to rise from the floor.
      this.#limit = MAX_RATE;
    } else if (measured.length === 0) {
      // If a busy client has completed nothing, its next request is probably waiting.
      if (isActive || this.#lightWindows > 0) this.#limit *= FASTER;
    } else if (comparable.length === 0) {
      // Pause to measure the baseline only now, so that a short resync finishes without a pause.
      this.#pause(this.#copied);
    } else {
      const isSlow = comparable.some(({ slowdown }) => slowdown > this.settings.latencyFactor);
      this.#limit = Math.max(this.floor, isSlow ? SLOWER * this.#usedLimit : FASTER * this.#limit);
      this.#windows++;
      if (this.#windows >= PAUSE_EVERY) this.#pause(this.#copied);
    }
    this.#limit = Math.min(this.#limit, MAX_RATE);
  }

  /** The part of the limit that copying has used. Lowering only the rest would not help clients. */
  get #usedLimit(): number {
    const { latest, average } = this.#rate;
    return this.#copied ? Math.min(this.#limit, Math.max(latest, average)) : this.#limit;
  }

  #pause(on: boolean): void {
    this.#pausing = on;
    this.#windows = 0;
  }
}
