/** Predicts which services a step interrupts. In doubt, a service is listed. */
import { parseChange } from "../../../config/changes/change_text.ts";
import { writtenName } from "../../../config/constraints/instances.ts";
import type { GroupStatus } from "../../../status/types.ts";
import type { Interruption } from "../steps.ts";
import type { Situation } from "./situation.ts";

/** A change of these keys can make the cluster move or stop a group. */
const PLACEMENT = ["ping", "checks", "after", "togetherWith", "neverWith"];

function whole({ name, resources }: GroupStatus): Interruption {
  return { group: name, resources: resources.map(({ id }) => id) };
}

/** The services that stop or move when the agents of these nodes stop. */
export function interruptedOn(situation: Situation, nodes: readonly string[]): Interruption[] {
  const groups = situation.activeGroups.filter(({ owner }) => nodes.includes(owner!));
  return withDependents(situation, groups.map(whole));
}

/** The running groups that may fail back to a node once its agent has started. */
export function interruptedByReturn(situation: Situation, node: string): Interruption[] {
  const groups = situation.activeGroups.filter((group) =>
    failbackNodes(situation, group).includes(node)
  );
  return withDependents(situation, groups.map(whole));
}

/** The services that stop, restart or may move when their active nodes take the configuration. */
export function interruptedByChange(situation: Situation): Interruption[] {
  const direct = situation.activeGroups.flatMap((group) => {
    const { live, restart, groups = [] } = situation.differences(group.owner!);
    if (mayLeave(situation, group, [...live, ...restart])) return [whole(group)];
    const { stops = [], restarts = [] } = groups.find((each) => each.group === group.name) ?? {};
    // The NBD clients of a volume lose their connections when its export or device changes.
    const exported = live.flatMap((line) =>
      /^volumes\.(\S+)\.(export|device was ")/.exec(line)?.[1] ?? []
    )
      .map((name) => `volume:${name}`).filter((id) => whole(group).resources.includes(id));
    const resources = [...new Set([...exported, ...stops, ...restarts])];
    return resources.length === 0 ? [] : [{ group: group.name, resources }];
  });
  return withDependents(situation, direct);
}

function failbackNodes({ config }: Situation, { name, owner }: GroupStatus): readonly string[] {
  const { failback = "never", prefer = [] } = config.groups.find((each) => each.name === name) ??
    {};
  if (failback === "never") return [];
  return prefer.includes(owner!) ? prefer.slice(0, prefer.indexOf(owner!)) : prefer;
}

function mayLeave(situation: Situation, group: GroupStatus, lines: readonly string[]): boolean {
  const next = situation.config.groups.find(({ name }) => name === group.name);
  if (!next?.candidates.includes(group.owner!)) return true;
  const keys = lines.filter((line) => line.startsWith(`groups.${group.name}.`))
    .map((line) => parseChange(line).key ?? "");
  const failsBack = failbackNodes(situation, group).length > 0;
  return keys.some((key) =>
    PLACEMENT.includes(key) || failsBack && ["prefer", "failback", "candidates"].includes(key)
  ) || (group.checks ?? []).some(({ name }) =>
    lines.some((it) => it.startsWith(`checks.${name}.`))
  );
}

/** Adds the groups that follow an interrupted group because of a constraint. */
function withDependents(situation: Situation, found: Interruption[]): Interruption[] {
  const names = found.flatMap(({ group }) => [group, writtenName(group)]);
  const more = situation.activeGroups.filter(({ name }) => {
    const { after = [], togetherWith = [], neverWith = [] } = situation.config.groups.find((each) =>
      each.name === name
    ) ?? {};
    return !names.includes(name) &&
      [...after, ...togetherWith, ...neverWith].some((each) => names.includes(each));
  });
  return more.length === 0 ? found : withDependents(situation, [...found, ...more.map(whole)]);
}
