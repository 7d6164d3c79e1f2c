/** Tells a switchover, which is not urgent, from the other reasons for a stop. */
import type { Rule } from "../../../journal/rules.ts";
import { migrationOf } from "../../../protocol/migration.ts";
import type { ReadonlyState } from "../../state/cluster_state.ts";

/** The decisions that move a group although its clients are being served. */
const RULES: readonly Rule[] = ["moved", "standby", "failback", "makes-room", "leaves-battery"];

/** Whether a group that is told to stop may serve a little longer, to shorten the outage. */
export function isUnhurriedSwitchover(state: ReadonlyState, name: string): boolean {
  const group = state.groups.get(name);
  // A guest that has migrated is already paused.
  if (group === undefined || migrationOf(group.config) !== undefined) return false;
  const { action, to, why } = group.placement.decision;
  return action === "release" && to !== undefined && RULES.includes(why.rule) &&
    state.shutdown === null && group.failures.ban === null;
}
