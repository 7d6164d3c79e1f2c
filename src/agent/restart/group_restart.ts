/** `bascule restart GROUP [RESOURCE]`: stopped and started where it runs, without a handover. */
import type { ClusterState } from "../../cluster/cluster.ts";
import { runsAt } from "../../cluster/groups/facts.ts";
import { knownGroup } from "../../cluster/state/cluster_state.ts";
import { pause } from "../../resource/process/process_group.ts";
import type { Groups } from "../groups/groups.ts";

/** Between two looks, milliseconds. */
const LOOK = 50;

/** Resolves to null when all runs again, else to why not. Volumes stay Primary, which they become once an epoch. */
export async function restartGroup(
  state: ClusterState,
  groups: Groups,
  name: string,
  resource?: string,
): Promise<string | null> {
  const group = state.groups.get(name);
  if (group === undefined) {
    return `there is no group ${name}; the configuration has ${
      [...state.groups.keys()].join(", ")
    }`;
  }
  if (state.maintenance) {
    return 'nothing is restarted in maintenance; end it with "bascule maintenance off"';
  }
  if (knownGroup(state, group)?.stopped) return `${name} is stopped; say "bascule start ${name}"`;
  const owner = runsAt(state, group);
  if (owner === null) return `${name} runs nowhere now; see "bascule explain ${name}"`;
  if (owner !== state.self.node) return `${name} runs on ${owner}: say it there`;
  const runner = groups.running.find(({ config }) => config.name === name)?.runner;
  const isUp = () => runner?.resources().every(({ state }) => state === "running");
  if (runner === undefined || !isUp() || state.restart !== null) {
    return `not all of ${name} runs just now; see "bascule status"`;
  }
  const all = runner.resources();
  const first = all.findLastIndex(({ kind }) => kind === "volume") + 1;
  if (first === all.length) return `${name} has nothing behind its volumes to restart`;
  const from = all.findIndex(({ id, kind }, index) =>
    index >= first && (resource === undefined || id === resource || id === `${kind}:${resource}`)
  );
  if (from < 0) {
    const ids = all.slice(first).map(({ id }) => id).join(", ");
    return `${resource} is nothing of ${name} that can be restarted in place; these are: ${ids}`;
  }
  runner.restartFrom(from);
  while (group.phase === "running" && !isUp()) {
    if (state.maintenance) return `maintenance has begun: the restart of ${name} goes on after it`;
    await pause(LOOK);
  }
  return isUp()
    ? null
    : `${name} has not come back here: ${group.failed?.reason ?? "it was stopped"}`;
}
