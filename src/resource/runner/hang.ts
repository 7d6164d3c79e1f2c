/** How the runner repairs a hang that a `health` test has found. Pure. */
import { runsPrograms } from "../../config/constraints/kind_traits.ts";
import type { ResourceConfig } from "../../config/types.ts";
import type { Slot } from "./runner_types.ts";

/** The milliseconds in which a hung resource may still stop gracefully, before it is killed. */
export const HUNG_STOP_TIME = 5_000;

/**
 * How a hung resource is killed after that time. The forced stop of a script would only run the script
 * again, so the processes of its service are killed while its graceful stop continues. The other kinds
 * stop normally: storage would lose data, and a guest or a Compose project consists of many programs,
 * of which the test has shown only one to be hung.
 */
export const HUNG_STOPS: Partial<Record<ResourceConfig["kind"], "forcedStop" | "killProcesses">> = {
  systemd: "forcedStop",
  process: "forcedStop",
  container: "forcedStop",
  lsb: "killProcesses",
  heartbeat: "killProcesses",
  ocf: "killProcesses",
  command: "killProcesses",
};

/** The timeout of a graceful stop. */
export function gracefulStopTime({ config: { kind, stopTimeout }, isHung }: Slot): number {
  const isShort = isHung && HUNG_STOPS[kind] === "forcedStop";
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
