/** Starts a group in such a way that the next agent process learns if the start was fatal. */
import type { ReadonlyState } from "../cluster/queries.ts";
import { boottimeMs } from "../os/clock.ts";
import type { ClusterEvent } from "../protocol/events.ts";
import type { AgentInit } from "./agent_init.ts";
import { SelfFences } from "./fencing/self_fences.ts";
import type { WatchdogKeeper } from "./fencing/watchdog.ts";
import type { Groups } from "./groups/groups.ts";

interface Parts extends Pick<AgentInit, "crashes"> {
  readonly groups: Groups;
  readonly watchdog: WatchdogKeeper;
  event(event: ClusterEvent): void;
}

/** Arms the watchdog, records the start, and begins it. */
export function startGroup(
  state: ReadonlyState,
  { groups, watchdog, crashes, event }: Parts,
  ...[group, record, part]: Parameters<Groups["start"]>
): void {
  const reason = watchdog.arm(boottimeMs());
  if (reason !== null) {
    groups.abandonAdoption(group, reason);
    return event({ type: "startFailed", group, epoch: record.epoch, reason });
  }
  // Neither an adoption nor a start of only the volumes starts a service.
  if (part === undefined && !Object.hasOwn(groups.left, group)) crashes.beginStart(state, group);
  groups.start(group, record, part);
}

/** The failures that ended the previous agent process. Call this after `recoverState`. */
export function pastFailures({ config, crashes }: AgentInit): ClusterEvent[] {
  const fenced = new SelfFences(config.paths.state).takeBanned();
  // An agent returns before its peers miss it, so it would repeat a start that kills it forever.
  const crash = { reason: "the agent crashed while the group was starting", isTentative: true };
  return [...fenced, ...crashes.interrupted.map((start) => ({ ...start, ...crash }))]
    .map((past) => ({ type: "failedBefore", ...past }));
}
