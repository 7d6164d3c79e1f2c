/** Tells the groups of this node what the cluster core knows about the other nodes. */
import { hasBetterResort, type ReadonlyState, view } from "../cluster/queries.ts";
import { constraintsOf } from "../config/constraints/constraints.ts";
import { isInstance, writtenName } from "../config/constraints/instances.ts";
import { providersOf } from "../resource/preflight.ts";
import type { ClusterShell } from "./cluster_shell.ts";
import type { GroupsPorts } from "./groups/groups_ports.ts";

/** The shell is passed as a function, because it is created after the groups. */
export function shellPortsOf(
  shell: () => ClusterShell,
): Required<Pick<GroupsPorts, "runsElsewhere" | "canFailOver" | "providers" | "work">> {
  return {
    runsElsewhere: (group) => shell().runsElsewhere(group),
    canFailOver: (group) => canFailOver(shell().state, group),
    providers: (group) => providersOf(shell().state.config.groups, group, shell().state.self.node),
    work: (group, work) => shell().recordWork(group, work),
  };
}

/** Whether another node could serve the clients of a group that fails on this node. */
export function canFailOver(state: ReadonlyState, name: string): boolean {
  const { node: self, groups } = view(state, state.now);
  // An instance does not move, but the groups that check it do.
  if (isInstance(name)) {
    return groups.some((it) =>
      it.name !== name && writtenName(it.name) === writtenName(name) && it.state === "running"
    );
  }
  const group = state.groups.get(name);
  if (group !== undefined && hasBetterResort(state, group)) return true;
  // The partners move together, so they are no obstacle to each other. A rival would be.
  const { partners, placed } = constraintsOf(state.config.groups, name);
  const hasRival = placed.length > partners.length;
  const admits = (node: string) => (partner: string) =>
    groups.find((it) => it.name === partner)?.candidates.some((it) =>
      it.node === node && (it.against === null || !hasRival && it.objection?.code === "constraint")
    );
  return state.config.nodes.some(({ name: node }) => node !== self && partners.every(admits(node)));
}
