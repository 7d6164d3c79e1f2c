/** Starts a group in such a way that the node is reset if its agent hangs. */
import { boottimeMs } from "../os/clock.ts";
import type { ClusterEvent } from "../protocol/events.ts";
import type { AgentInit } from "./agent_init.ts";
import { SelfFences } from "./fencing/self_fences.ts";
import type { WatchdogKeeper } from "./fencing/watchdog.ts";
import type { Groups } from "./groups/groups.ts";

interface Parts {
  readonly groups: Groups;
  readonly watchdog: WatchdogKeeper;
  event(event: ClusterEvent): void;
}

/** Arms the watchdog, and begins the start. */
export function startGroup(
  { groups, watchdog, event }: Parts,
  ...[group, record, part]: Parameters<Groups["start"]>
): void {
  const reason = watchdog.arm(boottimeMs());
  if (reason === null) return groups.start(group, record, part);
  groups.abandonAdoption(group, reason);
  event({ type: "startFailed", group, epoch: record.epoch, reason });
}

/** The failures for which the node has reset itself. */
export function pastFailures({ config }: AgentInit): ClusterEvent[] {
  return new SelfFences(config.paths.state).takeBanned()
    .map((past) => ({ type: "failedBefore", ...past }));
}
