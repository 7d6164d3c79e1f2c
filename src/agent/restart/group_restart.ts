/**
 * Implements `bascule restart GROUP [RESOURCE]`, which restarts resources on the active node
 * without a switchover.
 */
import {
  isRetrying,
  isUnderWay,
  knownGroup,
  type ReadonlyState,
  runsAt,
} from "../../cluster/queries.ts";
import { providesVolume } from "../../config/constraints/kind_traits.ts";
import { pause } from "../../os/process/timers.ts";
import type { Groups } from "../groups/groups.ts";

/** The polling interval, in milliseconds. */
const POLL_MS = 50;

/**
 * Resolves to null when all resources are running again, or to an error. Volumes are not restarted,
 * because they can be promoted only once per epoch.
 */
export async function restartGroup(
  state: ReadonlyState,
  groups: Groups,
  name: string,
  resource?: string,
): Promise<string | null> {
  const group = state.groups.get(name);
  if (group === undefined) {
    return `unknown group ${name} (configured: ${[...state.groups.keys()].join(", ")})`;
  }
  if (state.maintenance) {
    return 'groups cannot be restarted in maintenance mode. To end it, run "bascule maintenance off"';
  }
  if (knownGroup(state, group)?.stopped) {
    return `${name} is stopped. To start it, run "bascule start ${name}"`;
  }
  const owner = runsAt(state, group);
  if (isRetrying(group)) {
    return `${name} has failed, and is being retried. To retry it now, run "bascule cleanup ${name}"`;
  }
  if (owner === null) {
    return `${name} is not running on any node. For the reason, run "bascule explain ${name}"`;
  }
  if (owner !== state.self.node) {
    return `${name} is running on ${owner}. Run this command on ${owner}`;
  }
  if (isUnderWay(group.migration.departure)) {
    return `${name} is migrating to ${
      group.migration.departure!.to
    }. Repeat the command afterwards`;
  }
  const runner = groups.running.find(({ config }) => config.name === name)?.runner;
  const isUp = () => runner?.resources().every(({ state }) => state === "running");
  if (runner === undefined || !isUp() || state.restart !== null) {
    return `not all resources of ${name} are running. Check them with "bascule status"`;
  }
  const all = runner.resources();
  const first = all.findLastIndex(({ kind }) => providesVolume(kind)) + 1;
  if (first === all.length) {
    return `${name} has no resources after its volumes, and volumes cannot be restarted in place`;
  }
  const from = all.findIndex(({ id, kind }, index) =>
    index >= first && (resource === undefined || id === resource || id === `${kind}:${resource}`)
  );
  if (from < 0) {
    const ids = all.slice(first).map(({ id }) => id).join(", ");
    return `${resource} is not a resource of ${name} that can be restarted in place. Choose one of: ` +
      `${ids}`;
  }
  runner.restartFrom(from);
  while (group.phase === "running" && !isUp()) {
    if (state.maintenance) {
      return `maintenance mode was turned on. The restart of ${name} will continue when it ends`;
    }
    await pause(POLL_MS);
  }
  return isUp()
    ? null
    : `${name} did not start again on ${owner}: ${group.failures.ban?.reason ?? "it was stopped"}`;
}
