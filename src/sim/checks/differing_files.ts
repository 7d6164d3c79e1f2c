/**
 * Judges groups while the nodes run different configurations. Each node must serve a group as its
 * own configuration specifies, except within the design limits that this file lists.
 */
import { isInstance } from "../../config/constraints/instances.ts";
import type { Config, GroupConfig } from "../../config/types.ts";
import type { GroupRecord } from "../../protocol/messages.ts";
import type { Machine } from "../machine/machine.ts";
import { areInContact, clusterOf, groupRecordOf } from "./contact.ts";
import type { Observed } from "./observed.ts";

/** Returns a group as the agent of a machine has it, if that agent runs and has the group. */
export function groupOn({ agent }: Machine, name: string): GroupConfig | undefined {
  return agent?.state.groups.get(name)?.config;
}

/** Whether the configuration of another node rules out that a machine starts its version of a group. */
export function isBarredByFiles(world: Observed, machine: Machine, group: GroupConfig): boolean {
  return isSuperseded(world, machine, group) || wouldRunTwice(world, machine, group) ||
    awaitsIntroduction(world, machine, group);
}

/** The last push has changed the group's addresses or volumes, and the machine lacks that file. */
function isSuperseded(world: Observed, machine: Machine, group: GroupConfig): boolean {
  const { variants, machines } = world;
  const { hash } = machine.agent!.state.pushed;
  const pushed = variants.find((each) => each.hash === clusterOf(world)?.config);
  if (!pushed || [hash, variants[machine.variant]!.hash].includes(pushed.hash)) return false;
  const identity = ({ groups }: Pick<Config, "groups">) =>
    groups.find(({ name }) => name === group.name)?.resources
      .filter(({ kind }) => kind !== "process").map(({ id }) => id).sort().join();
  // A node that has the pushed file also declares the file superseded that it is still running.
  const replacedOn = ({ knownFiles: { ran }, variant }: Machine) =>
    variants[variant] === pushed ? ran : ran.slice(0, -1);
  return identity(pushed) !== identity({ groups: [group] }) &&
    machines.some((each) => replacedOn(each).includes(hash));
}

/** A resource runs in another group, or may do so on an unreachable node that needs no lease. */
function wouldRunTwice(world: Observed, machine: Machine, group: GroupConfig): boolean {
  const overlaps = ({ name, resources }: GroupConfig) =>
    name !== group.name && !(isInstance(name) && isInstance(group.name)) &&
    resources.some(({ id }) => group.resources.some((each) => each.id === id));
  const rivalsIn = ({ hash, groups }: Config) =>
    hash === machine.agent!.state.pushed.hash ? [] : groups.filter(overlaps);
  return world.machines.some((other) => {
    if (other === machine || other.lastRun === null) return false;
    const last = rivalsIn(other.lastRun.state.pushed);
    if (last.some(({ name }) => other.runs(name))) return true;
    if (areInContact(world, machine, other)) return false;
    // Nobody can know that an unreachable owner has restarted with another file.
    return last.some(({ name }) => soleOwnerOf(world, name)?.node === other.name) ||
      [...other.formerFiles].some(([incarnation, file]) =>
        rivalsIn(file).some(({ name }) => {
          const owner = soleOwnerOf(world, name);
          return owner?.node === other.name && owner.incarnation <= incarnation;
        })
      );
  });
}

/** Returns the owner of a group if it has the only up-to-date replicas, and so needs no lease. */
function soleOwnerOf(world: Observed, name: string): GroupRecord["owner"] {
  const { owner = null, volumes = {} } = groupRecordOf(world, name) ?? {};
  const sets = Object.values(volumes);
  return sets.length > 0 && sets.every(({ upToDate }) => upToDate.length === 1) ? owner : null;
}

/** A new group waits for the data nodes that lack it, unless those give up a group for that reason. */
function awaitsIntroduction(world: Observed, machine: Machine, { name }: GroupConfig): boolean {
  const { hash } = machine.agent!.state.pushed;
  return groupRecordOf(world, name) === undefined &&
    world.machines.some(({ agent, witness }) =>
      !witness && agent && agent.state.pushed.hash !== hash && agent.state.oldFile.length === 0
    );
}
