/**
 * Gives a starting unit the time that it requests with EXTEND_TIMEOUT_USEC= (sd_notify(3)), as MariaDB
 * does in a recovery. systemd does not publish these requests, but ends the start if they cease.
 */
import { SERVICE_START_TIMEOUT } from "../../config/constraints/resource_times.ts";
import type { ResourceBase } from "../../config/types.ts";
import type { UnitState } from "./systemctl.ts";

type Observed = Pick<
  UnitState,
  "ActiveState" | "SubState" | "Type" | "TimeoutStartUSec" | "StateChangeTimestampMonotonic"
>;

/** The longest interval between two questions to systemd, in milliseconds. */
const INTERVAL = 5_000;

/** The milliseconds of the units in which systemctl prints a time span (systemd.time(7)). */
const UNITS: Readonly<Record<string, number>> = {
  us: 0.001,
  ms: 1,
  s: 1000,
  min: 60_000,
  h: 3_600_000,
  d: 86_400_000,
  w: 604_800_000,
};

/**
 * Whether a unit may continue its start beyond `start_timeout`. That is so once it reaches its
 * own timeout. Until then an extension cannot be seen, so a unit that can request one is given the time,
 * unless an administrator has chosen the `start_timeout`.
 */
export function isStartExtended(
  state: Observed,
  monotonicNow: number,
  { startTimeout }: Pick<ResourceBase, "startTimeout">,
): boolean {
  if (state.ActiveState !== "activating" || !/^start(-pre|-post)?$/.test(state.SubState)) {
    return false;
  }
  const own = ownTimeout(state);
  // Without a timeout of its own, nothing would end a start that hangs.
  if (own === Infinity) return false;
  return monotonicNow - Number(state.StateChangeTimestampMonotonic) / 1000 > own - INTERVAL ||
    state.Type.startsWith("notify") && startTimeout === SERVICE_START_TIMEOUT;
}

/**
 * The TimeoutStartSec= with which a unit gets the `least` milliseconds of its start, or undefined if its
 * own is longer. An equal one is replaced too, because it may come from the previous drop-in.
 */
export function raisedTimeout(
  state: Pick<Observed, "TimeoutStartUSec">,
  least: number,
): number | undefined {
  const seconds = Math.ceil(least / 1000);
  return 1000 * seconds >= ownTimeout(state) ? seconds : undefined;
}

/** The milliseconds after which systemd ends the start of a unit, or Infinity. */
function ownTimeout({ TimeoutStartUSec }: Pick<Observed, "TimeoutStartUSec">): number {
  const sum = [...TimeoutStartUSec.matchAll(/([\d.]+)([a-z]+)/g)]
    .reduce((sum, [, count, unit]) => sum + Number(count) * (UNITS[unit!] ?? Infinity), 0);
  return sum || Infinity;
}

/** Until it is disposed of, postpones the end of a start's `timeout` for as long as `isExtended`. */
export function watchExtensions(
  timeout: number,
  isExtended: (signal: AbortSignal) => Promise<boolean>,
  extend: (milliseconds: number) => void,
): Disposable {
  const step = Math.min(INTERVAL, timeout / 4);
  const done = new AbortController();
  let due = performance.now() + timeout - step;
  const ask = async () => {
    // If systemd cannot be asked, the start ends at its timeout and reports that.
    const isGranted = await isExtended(done.signal).catch(() => false);
    if (done.signal.aborted) return;
    if (isGranted) extend(step);
    timer = setTimeout(ask, (due += step) - performance.now());
  };
  let timer = setTimeout(ask, Math.min(timeout - step, 2 ** 31 - 1));
  return {
    [Symbol.dispose]() {
      clearTimeout(timer);
      done.abort("the start has ended");
    },
  };
}
