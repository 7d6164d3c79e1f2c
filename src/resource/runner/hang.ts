/** How the runner repairs a hang that a `health` test has found. Pure. */
import { runsPrograms } from "../../config/constraints/kind_traits.ts";
import type { Slot } from "./runner_types.ts";

/**
 * The repair of a hang. A failed test shows that the group does not answer, and not which resource
 * is at fault. If a restart of the tested resource has not helped, the repair therefore includes all
 * services of the group.
 */
export type HangRepair = "restart" | "restartGroup" | "failover";

/** The milliseconds in which a hung resource may still stop gracefully, before it is killed. */
export const HUNG_STOP_TIME = 5_000;

/**
 * The timeout of a graceful stop. A guest or a Compose project consists of many programs, of which
 * the test has shown only one to be hung, so it keeps its whole timeout.
 */
export function gracefulStopTime({ config: { kind, stopTimeout }, isHung }: Slot): number {
  const isShort = isHung && kind !== "vm" && kind !== "compose";
  return isShort ? Math.min(stopTimeout, HUNG_STOP_TIME) : stopTimeout;
}

/**
 * The index from which all services before the tested resource restart. Storage stays in place, so
 * the restart begins after the last volume or mount.
 */
export function firstSuspect(slots: readonly Slot[], tested: number): number {
  const storage = slots.findLastIndex(({ config }, index) => index < tested && config.isStorage);
  const first = slots.findIndex(({ config }, index) => index > storage && runsPrograms(config));
  return first < 0 ? tested : Math.min(first, tested);
}
