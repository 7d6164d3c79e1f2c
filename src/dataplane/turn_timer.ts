/**
 * Decides how long a data plane may sleep. A working volume has many short timeouts and is told the
 * time often. An idle one only has to ping its peer and to notice the end of its lease.
 */
import { PINGS_PER_TIMEOUT } from "../volume/source/link_watch.ts";
import type { VolumeReport } from "../volume/types.ts";

/** The longest sleep of a working and of an idle volume, in milliseconds. */
const MAX_SLEEP_MS = { working: 40, idle: 1000 } as const;
/**
 * A volume counts as working for this long after its last activity, which it may yet have to
 * report.
 */
const LINGER = 300;
/** Added to the interval of pings, so that the jitter of a timer does not skip one. */
const SLACK = 20;

/** The sleep of one data plane. All times are milliseconds. */
export class TurnTimer {
  /** The number of client requests that have no answer yet. */
  requests = 0;
  /** The time of the last command, answer or change of state. */
  activeAt = 0;
  /** See `VolumeIo.wakeAt`. */
  wakeAt = 0;
  #idlePeriod = 0;
  #isSettled = false;

  /** `timeout` is the volume's setting of that name. */
  constructor(timeout: number) {
    this.useTimeout(timeout);
  }

  /** Follows a change of that setting. */
  useTimeout(timeout: number): void {
    const ping = timeout / PINGS_PER_TIMEOUT + SLACK;
    this.#idlePeriod = Math.ceil(ping / Math.ceil(ping / MAX_SLEEP_MS.idle));
  }

  /** A client request has been answered. */
  answered(now: number): void {
    this.requests--;
    this.activeAt = now;
  }

  /** The state of the volume has changed. */
  reported({ role, disk, growth, peers }: VolumeReport, now: number): void {
    this.activeAt = now;
    // A Secondary always counts as settled, because only the Primary initiates connections, resyncs
    // and resizes.
    this.#isSettled = role === "Secondary" || disk !== "Diskless" && growth === undefined &&
        peers.every(({ connection }) => connection === "Connected");
  }

  /**
   * Returns the time at which a sleep that begins now must end. `isWaiting` is true if the caller
   * has a short timeout of its own.
   */
  dueAt(now: number, leaseUntil: number, isWaiting: boolean): number {
    const isIdle = this.#isSettled && !isWaiting && this.requests === 0 &&
      now - this.activeAt >= LINGER;
    const period = isIdle ? this.#idlePeriod : MAX_SLEEP_MS.working;
    // Multiples of the period let the volumes of a thread wake together.
    const next = (Math.floor(now / period) + 1) * period;
    const due = this.wakeAt > now ? Math.min(next, this.wakeAt) : next;
    return leaseUntil > now ? Math.min(due, leaseUntil) : due;
  }
}
