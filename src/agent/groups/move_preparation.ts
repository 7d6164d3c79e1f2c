/** The work that a node does for a group ahead of the outage of a failover or a switchover. */
import type { GroupConfig } from "../../config/types.ts";
import type { ClusterEvent, MovePreparation } from "../../protocol/events.ts";
import type { GroupGuard } from "../../resource/guard/group_guard.ts";
import type { GroupRunner } from "../../resource/runner/group_runner.ts";
import { prepareGuard } from "./guard_of_group.ts";
import type { Leftovers } from "./leftovers.ts";

interface Parts {
  readonly config: GroupConfig;
  readonly runner: GroupRunner;
  readonly guard: GroupGuard | undefined;
  readonly leftovers: Leftovers;
}

/** Carries out one step, and reports its end if the core waits for it. */
export async function prepareMove(
  { config, runner, guard, leftovers }: Parts,
  effect: MovePreparation,
  report: (event: ClusterEvent) => void,
): Promise<void> {
  if (effect.type === "flush") {
    await runner.flush();
    report({ ...effect, type: "flushed" });
  } else if (effect.type === "prepareHandover") {
    // The start of the guard would distort the response times that the address probes measure.
    await prepareGuard(config, runner, guard);
    await runner.prepareHandover();
    report({ ...effect, type: "handoverPrepared" });
  } else if (leftovers.epoch === null) {
    runner.warmUp();
    await prepareGuard(config, runner, guard);
  }
}
