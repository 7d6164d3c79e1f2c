/** Lets a test begin with a running group, without the votes that would lead to it. */
import type { Group } from "../../src/cluster/state/group_state.ts";
import { transition } from "../../src/cluster/state/lifecycle.ts";

export function markRunning(group: Group): void {
  transition(group, { type: "take", epoch: group.epoch, at: 0, service: { kind: "all" } });
  transition(group, { type: "start" });
  transition(group, { type: "started" });
}
