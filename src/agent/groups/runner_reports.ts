/** Passes the results of a group's runner to the cluster core. */
import type { GroupConfig } from "../../config/types.ts";
import type { GroupCallbacks } from "../../resource/runner/group_ports.ts";
import type { GroupRunner } from "../../resource/runner/group_runner.ts";
import type { GroupsPorts } from "./groups_ports.ts";
import type { Leftovers } from "./leftovers.ts";

interface Reporting {
  readonly config: GroupConfig;
  readonly runner: GroupRunner;
  readonly leftovers: Leftovers;
  readonly stopped?: () => void;
}

/** Returns the callbacks of a runner. `parts` is first called after the runner has been created. */
export function reportsOf(
  group: string,
  ports: GroupsPorts,
  parts: () => Reporting,
  inMaintenance: () => boolean,
): Omit<GroupCallbacks, "note"> {
  const { event } = ports;
  return {
    started: (epoch) => {
      event({ type: "started", group, epoch });
      const { config, runner, leftovers } = parts();
      if (config.requiresFence && runner.isSteady) void leftovers.writes.awaitEarly();
    },
    startFailed: (epoch, reason, facts) =>
      event({ type: "startFailed", group, epoch, reason, facts }),
    stopped: (epoch, clean, forced) => {
      const { config, leftovers } = parts();
      // Check the stray copies again. The stop may have ended them too; otherwise they are reported.
      const swept = leftovers.sweepAgain();
      if (forced || !clean) leftovers.writes.interrupt();
      const mustWait = clean && !forced && config.requiresFence && leftovers.writes.mayExist;
      const tell = (isWritten = true) => {
        event({ type: "stopped", group, epoch, clean: clean && isWritten });
        parts().stopped?.();
      };
      // No reset is needed in maintenance mode, because no other node starts the group.
      const left = inMaintenance() ? "" : unstoppableResources(parts());
      // Keep the lease until the reset, so that no other node takes the group earlier.
      if (left !== "") void ports.selfFence(group, left).then(() => tell());
      else if (mustWait) void swept.then(() => leftovers.writes.permitRelease()).then(tell);
      else tell();
    },
    failed: (reason, facts) => event({ type: "failed", group, reason, facts }),
    failureResolved: () => event({ type: "prerequisiteRestored", group }),
    work: (work) => ports.work?.(group, work),
  };
}

/** Lists the resources that could not be stopped if they require a self-fence, and otherwise "". */
function unstoppableResources({ config, runner }: Reporting): string {
  if (config.onStopFailure !== "self-fence") return "";
  return runner.resources().filter(({ state }) => state === "unclean").map(({ id }) => id).join(
    ", ",
  );
}

/** Whether all resources of a runner are stopped. */
export function isStopped(runner: GroupRunner): boolean {
  return runner.resources().every(({ state }) => state === "stopped");
}
