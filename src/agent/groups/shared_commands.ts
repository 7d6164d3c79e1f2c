/**
 * Stops and starts the group of a shared volume together with its users. A stopped shared volume is
 * served by its Primary alone, like the volume of any stopped group, so it can be checked or restored.
 */
import { holderOf, knownGroup, type ReadonlyState } from "../../cluster/queries.ts";
import type { Change } from "../../config/changes/change.ts";
import type { OperatorCommand } from "../../protocol/operator_command.ts";
import {
  attachedVolumes,
  isPrimaryGroup,
  primaryGroupName,
  usersOf,
} from "../../config/constraints/shared.ts";
import { groupsNamed, writtenName } from "../../config/constraints/instances.ts";
import { detachingChange } from "../../config/changes/attachment_changes.ts";
import type { FileState } from "../config_file.ts";

/** Carries out a command with `proceed`, and the commands that it implies with `ask`. Resolves to an error or null. */
export async function withSharedVolumes(
  state: ReadonlyState,
  command: OperatorCommand,
  ask: (command: { type: "stop" | "start"; group: string }) => Promise<string | null>,
  proceed: () => Promise<string | null>,
): Promise<string | null> {
  if (command.type !== "stop" && command.type !== "start") return await proceed();
  const { type, group } = command;
  const user = type === "stop" && isPrimaryGroup(group) && activeUser(state, group.slice(1));
  if (user) {
    return `group ${user} is using volume ${
      group.slice(1)
    }. Run "bascule stop ${user}", which stops ${group} as well`;
  }
  let error = type === "stop" ? await proceed() : null;
  for (const volume of new Set(groupsNamed(state.config.groups, group).flatMap(attachedVolumes))) {
    if (type === "stop" && activeUser(state, volume) !== undefined) continue;
    error ??= await ask({ type, group: primaryGroupName(volume) });
  }
  return type === "stop" ? error : error ?? await proceed();
}

/** The written name of the group that uses a shared volume, unless it is stopped on every node. */
function activeUser(state: ReadonlyState, volume: string): string | undefined {
  const user = usersOf(state.config.groups, volume).find(({ name }) => isActive(state, name));
  return user && writtenName(user.name);
}

/** Adds the changes that cannot be pushed until a group has been stopped to the refused ones. */
export function withDetachments(state: ReadonlyState, file: FileState): FileState {
  const { found, differences } = file;
  const more = state.pushed.groups.flatMap((group): Change[] => {
    const change = found &&
      detachingChange(state.pushed, found, group, differences.restart.length === 0);
    if (change === null || !isActive(state, group.name)) return [];
    const text = `${change}, so the group's I/O would fail. Run "bascule stop ${group.name}" first`;
    return [{ kind: "other", section: "groups", name: group.name, text }];
  });
  return { ...file, differences: { ...differences, refused: [...differences.refused, ...more] } };
}

/** Whether a group is running, or could start again without a command. */
function isActive(state: ReadonlyState, name: string): boolean {
  const group = state.groups.get(name);
  const record = group && knownGroup(state, group);
  return !!record && (!record.stopped || holderOf(state, group) !== null);
}
