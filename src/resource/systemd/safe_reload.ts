/**
 * Reloads systemd only when that harms no unit. A daemon-reload makes systemd forget the time that it
 * has granted for EXTEND_TIMEOUT_USEC=, and ends its watch for the PID file of a forking service. In
 * both cases, systemd then kills the service at its timeout.
 */

import { runningMs } from "../../os/process/running_time.ts";
import { pause, unlessAborted, withTimeout } from "../../os/process/timers.ts";
import { hasDropIn } from "./drop_in.ts";
import { showUnits, systemctl, type UnitState, unitsWithJobs } from "./systemctl.ts";

/** How long a reload may take, in milliseconds. */
export const RELOAD_TIMEOUT_MS = 120_000;
/** The interval at which a reload is tried again while something waits for it, in milliseconds. */
const POLL_MS = 500;
/** The longest wait for a reload that is indispensable, in milliseconds. */
export const PATIENCE_MS = 60_000;
/** An init script that has created no job after this many milliseconds does not use its unit. */
const ANNOUNCEMENT_MS = 10_000;

/** The units whose start this process is about to request, each with the time of its announcement. */
const announced = new Map<string, number>();
let reloading: Promise<unknown> = Promise.resolve();

/** Whether a reload could make the job of this unit fail. */
export function isHarmedByReload(
  unit: Pick<UnitState, "Type" | "PIDFile" | "NotifyAccess" | "TimeoutStartUSec" | "ActiveState">,
): boolean {
  if (unit.Type === "forking" && unit.PIDFile !== "") return true;
  const hasNoTimeout = unit.ActiveState === "activating" && unit.TimeoutStartUSec === "infinity";
  return !["", "none"].includes(unit.NotifyAccess) && !hasNoTimeout;
}

/**
 * Must precede the start of a unit, which could otherwise begin between the test for jobs and the
 * reload. Rejects only if it is aborted.
 */
export async function announceStart(unit: string, signal: AbortSignal): Promise<Disposable> {
  announced.set(unit, runningMs());
  await unlessAborted(reloading, signal);
  return { [Symbol.dispose]: () => void announced.delete(unit) };
}

/** The units that a reload could harm now. Throws. */
export async function endangeredUnits(signal: AbortSignal): Promise<string[]> {
  const busy = await unitsWithJobs(signal);
  // A waiting job may begin at any moment, but only the cluster's own jobs cannot wait forever.
  const services = (await showUnits(busy.filter((unit) => unit.endsWith(".service")), signal))
    .filter((unit) => isJobRunning(unit) || hasDropIn(unit.Id));
  const imminent = announced.keys().filter((unit) =>
    !busy.includes(unit) && runningMs() - announced.get(unit)! < ANNOUNCEMENT_MS
  );
  return [...services.filter(isHarmedByReload).map(({ Id }) => Id), ...imminent];
}

/** A unit also counts as activating while it merely waits for its RestartSec=. */
function isJobRunning({ ActiveState, SubState }: UnitState): boolean {
  return ActiveState.endsWith("ing") && !SubState.startsWith("auto-restart");
}

/** Reloads systemd, whichever units that harms. Throws. */
export async function reload(signal: AbortSignal): Promise<void> {
  const command = systemctl(["daemon-reload"], signal);
  reloading = Promise.allSettled([reloading, command]).then(() => {});
  const { code, text } = await command;
  if (code !== 0) throw new Error(text);
}

/** Repeats `attempt` until it returns no units, or for `patience` milliseconds. Returns the last result. */
export async function untilNone(
  attempt: () => Promise<string[]>,
  patience: number,
  signal?: AbortSignal,
): Promise<string[]> {
  for (const end = runningMs() + patience;; await pause(POLL_MS, signal)) {
    const units = await attempt();
    if (units.length === 0 || runningMs() >= end) return units;
  }
}

/** Lets a command wait for the jobs that its reload could harm. A service may be down meanwhile. */
export async function awaitHarmlessReload(): Promise<void> {
  await untilNone(() => withTimeout(RELOAD_TIMEOUT_MS, endangeredUnits), PATIENCE_MS);
}
