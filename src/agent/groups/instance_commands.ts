/** Applies a command that names a group with `everywhere = true` to each of its instances. */
import type { OperatorCommand } from "../../protocol/operator_command.ts";
import { isAlive, knownCluster, knownGroup, type ReadonlyState } from "../../cluster/queries.ts";
import { groupsNamed, isInstance, writtenName } from "../../config/constraints/instances.ts";
import type { GroupConfig } from "../../config/types.ts";
import { attachedVolumes } from "../../config/constraints/shared.ts";

/** Passes a command to the core with `ask`, once for each instance. Resolves to an error or null. */
export async function askForInstances(
  state: ReadonlyState,
  command: OperatorCommand,
  ask: (command: OperatorCommand) => Promise<string | null>,
): Promise<string | null> {
  if (!("group" in command)) return ask(command);
  const instances = groupsNamed(state.config.groups, command.group).filter(({ name }) =>
    isInstance(name)
  );
  if (instances.length === 0) return ask(command);
  if (command.type === "move" || command.type === "unmove") {
    const name = writtenName(command.group);
    return `group ${name} runs on all its nodes (everywhere = true), so it cannot be moved. To ` +
      `stop it on one node, run "bascule stop ${name}@NODE"`;
  }
  const answers = await Promise.all(instances.map(({ name }) => ask({ ...command, group: name })));
  const hasStarted = command.type === "start" && answers.includes(null);
  const errors = answers.filter((error, index) =>
    error !== null && !(hasStarted && startsLater(state, instances[index]!)) &&
    !(command.type === "stop" && answers.includes(null) && awaitsVolume(state, instances[index]!))
  );
  if (errors.length === 0) return null;
  const done = instances.filter((_, index) => answers[index] === null).map(({ name }) => name);
  const rest = done.length === 0 ? [] : [`The command succeeded for ${done.join(", ")}`];
  return [...new Set(errors), ...rest].join("\n");
}

/** Whether an instance is allowed to start, and its node is offline or in standby mode. */
function startsLater(
  state: ReadonlyState,
  { name, candidates: [node = ""] }: GroupConfig,
): boolean {
  if (knownGroup(state, state.groups.get(name)!)?.stopped) return false;
  const peer = state.membership.peers.get(node);
  return peer !== undefined && !isAlive(peer) ||
    knownCluster(state)?.standby.includes(node) === true;
}

/** An instance that has never run cannot record a stop, but it waits for its stopped shared volume. */
function awaitsVolume(state: ReadonlyState, instance: GroupConfig): boolean {
  return attachedVolumes(instance).length > 0 &&
    knownGroup(state, state.groups.get(instance.name)!) === null;
}
