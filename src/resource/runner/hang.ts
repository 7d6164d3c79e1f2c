/** How the runner repairs a hang that a `health` test has found. Pure. */
import { runsPrograms } from "../../config/constraints/kind_traits.ts";
import type { ResourceConfig } from "../../config/types.ts";
import type { Slot } from "./runner_types.ts";

/**
 * A service may be silent because it is saving its data, so its stop has the whole `stop_timeout`. It is
 * killed earlier only if it does no work for these milliseconds during that stop.
 */
export const IDLE_STOP_TIME = 5_000;

/**
 * How such an idle service is killed. The forced stop of a script would only run the script again, so
 * the processes of its service are killed while its graceful stop continues. The other kinds stop
 * normally: storage would lose data, and a guest or a Compose project consists of many programs, of
 * which the test has shown only one to be hung.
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

/**
 * The index from which all services before the tested resource restart. Storage stays in place, so
 * the restart begins after the last volume or mount.
 */
export function firstSuspect(slots: readonly Slot[], tested: number): number {
  const storage = slots.findLastIndex(({ config }, index) => index < tested && config.isStorage);
  const first = slots.findIndex(({ config }, index) => index > storage && runsPrograms(config));
  return first < 0 ? tested : Math.min(first, tested);
}
