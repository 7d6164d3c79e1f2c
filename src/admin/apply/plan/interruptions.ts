/** Predicts which services a step interrupts. In doubt, a service is listed. */
import type { ChangeFacts } from "../../../config/changes/change.ts";
import { constraintsOf } from "../../../config/constraints/constraints.ts";
import { checksOn } from "../../../config/constraints/check_results.ts";
import { isResyncGroup } from "../../../config/constraints/resync_group.ts";
import { valueAt } from "../../../config/syntax/toml_edit.ts";
import { scriptsIn } from "../../../resource/host/named_files.ts";
import type { GroupStatus } from "../../../status/types.ts";
import type { HostFacts } from "../facts.ts";
import type { Interruption, Step } from "../steps.ts";
import { isKnown } from "./sides.ts";
import type { Situation } from "./situation.ts";

/** A change of these keys can make the cluster move or stop a group. */
const PLACEMENT = ["ping", "checks", "togetherWith", "neverWith", "onNetworkLoss"];

function whole({ name, resources }: GroupStatus): Interruption {
  return { group: name, resources: resources.map(({ id }) => id) };
}

/** The services that stop or move when the agents of these nodes stop. */
export function interruptedOn(situation: Situation, nodes: readonly string[]): Interruption[] {
  const groups = situation.activeGroups.filter(({ owner }) => nodes.includes(owner!));
  return withFollowers(situation, groups.map(whole));
}

/** The services that stop or move together with a group. */
export function interruptedByMove(situation: Situation, group: GroupStatus): Interruption[] {
  return withFollowers(situation, [whole(group)]);
}

/** Those of a node's running resources that must stop because the cluster has not started them. */
export function uncontrolled(
  situation: Situation,
  host: HostFacts,
  running: readonly string[],
): Interruption[] {
  return situation.config.groups.filter(({ candidates }) => candidates.includes(host.node))
    .map(({ name, resources }) => ({
      group: name,
      resources: resources.map(({ id }) => id)
        .filter((id) => running.includes(id) && !situation.controls(host, id)),
    })).filter(({ resources }) => resources.length > 0);
}

/** Adds the units that systemd stops with the interrupted ones, and lists each service's group once. */
export function withDependentUnits(situation: Situation, step: Step): Step {
  const services = situation.hosts.flatMap(({ services }) => services);
  const noticed = step.interrupts.filter(({ group }) => !isTemporary(situation, group));
  const interrupts = [...Map.groupBy(noticed, ({ group }) => group)].map(([group, all]) => {
    const ids = all.flatMap(({ resources }) => resources);
    const more = services.filter(({ id }) => ids.includes(id)).flatMap((it) => it.dependents);
    return { group, resources: [...new Set([...ids, ...more])] };
  });
  return { ...step, interrupts };
}

/**
 * Whether a group only synchronizes a volume for a later stage, and so serves no client. An
 * administrator's group can have the same name and form, but is in a revision that is not a stage.
 */
function isTemporary({ status, revisions }: Situation, name: string): boolean {
  const group = status?.groups.find((it) => it.name === name);
  if (group === undefined || !isResyncGroup(status!, group)) return false;
  const having = revisions.filter(({ text }) => valueAt(text, ["groups", name]) !== undefined);
  return having.length > 0 && having.every(({ goal }) => goal !== undefined);
}

/** The running groups that may fail back to a node once its agent has started. */
export function interruptedByReturn(situation: Situation, node: string): Interruption[] {
  const groups = situation.activeGroups.filter((group) =>
    failbackNodes(situation, group).includes(node)
  );
  return withFollowers(situation, groups.map(whole));
}

/** The services that stop, restart or may move when their active nodes take the configuration. */
export function interruptedByChange(situation: Situation): Interruption[] {
  const direct = situation.activeGroups.flatMap((group) => {
    const { changes: { live, restart }, groups = [] } = situation.differences(group.owner!);
    if (mayLeave(situation, group, [...live, ...restart])) return [whole(group)];
    if (needsNewEpoch(situation, group)) return [whole(group)];
    const { stops = [], restarts = [] } = groups.find((each) => each.group === group.name) ?? {};
    const exported = live.filter(disconnectsClients).map(({ name }) => `volume:${name}`)
      .filter((id) => whole(group).resources.includes(id));
    const resources = [...new Set([...exported, ...stops, ...restarts])];
    return resources.length === 0 ? [] : [{ group: group.name, resources }];
  });
  return withFollowers(situation, direct);
}

/** A check uses its new script at once, and may then move the groups of the node. */
export function interruptedByCopy(
  situation: Situation,
  node: string,
  files: readonly string[],
): Interruption[] {
  const changed = checksOn(situation.config, node).filter((check) =>
    "command" in check && scriptsIn(check.command).some((path) => files.includes(path))
  );
  const groups = situation.activeGroups.filter(({ checks = [] }) =>
    checks.some(({ name }) => changed.some((it) => it.name === name))
  );
  return withFollowers(situation, groups.map(whole));
}

/** Those of these groups that may fail back once the return to a revision has lifted their bans. */
export function interruptedByCleanup(
  situation: Situation,
  names: readonly string[],
): Interruption[] {
  if (situation.choices.provenance?.returnsTo === undefined) return [];
  const groups = situation.activeGroups.filter((group) =>
    names.includes(group.name) && failbackNodes(situation, group).some((it) => group.failed?.[it])
  );
  return withFollowers(situation, groups.map(whole));
}

/** The NBD clients of a volume lose their connections when its export or device changes. */
function disconnectsClients({ section, key, wasUnset }: ChangeFacts): boolean {
  return section === "volumes" && (key === "export" || key === "device" && !wasUnset);
}

/** A running group can gain only a volume that is unused and lies on nodes that it knows. */
function needsNewEpoch(situation: Situation, group: GroupStatus): boolean {
  const { nodes = [] } = situation.host(group.owner!)?.status ?? {};
  return situation.gainsOf(group).some((volume) =>
    isKnown(situation, volume) ||
    volume.replicas.some(({ node }) => nodes.every(({ name }) => name !== node))
  );
}

function failbackNodes({ config }: Situation, { name, owner }: GroupStatus): readonly string[] {
  const { failback = "never", prefer = [] } = config.groups.find((each) => each.name === name) ??
    {};
  if (failback === "never") return [];
  return prefer.includes(owner!) ? prefer.slice(0, prefer.indexOf(owner!)) : prefer;
}

function mayLeave(
  situation: Situation,
  group: GroupStatus,
  changes: readonly ChangeFacts[],
): boolean {
  const next = situation.config.groups.find(({ name }) => name === group.name);
  if (!next?.candidates.includes(group.owner!)) return true;
  // The key of an entry that is added or removed is empty.
  const keysOf = (section: string, name: string) =>
    changes.filter((it) => it.section === section && it.name === name).map(({ key = "" }) => key);
  // A group makes room for a more important one, whichever of them declares the constraint.
  const { placed } = constraintsOf(situation.config.groups, group.name);
  const isDisplaced = placed.slice(0, placed.indexOf(group.name)).some((name) =>
    keysOf("groups", name).some((key) => key === "" || PLACEMENT.includes(key))
  );
  if (isDisplaced) return true;
  const keys = keysOf("groups", group.name);
  const failsBack = failbackNodes(situation, group).length > 0;
  return keys.some((key) =>
    PLACEMENT.includes(key) || failsBack && ["prefer", "failback", "candidates"].includes(key)
  ) || (group.checks ?? []).some(({ name }) => keysOf("checks", name).some((key) => key !== ""));
}

/** Adds the groups that may follow, or make room for, a group that stops as a whole. */
function withFollowers(situation: Situation, found: Interruption[]): Interruption[] {
  const { activeGroups, config } = situation;
  const isWhole = ({ name, resources }: GroupStatus) =>
    found.some((it) => it.group === name && resources.every(({ id }) => it.resources.includes(id)));
  const names = activeGroups.filter(isWhole).flatMap(({ name }) => {
    const { partners, placed } = constraintsOf(config.groups, name);
    return [...partners, ...placed.slice(placed.indexOf(name))];
  });
  return [...found, ...activeGroups.filter(({ name }) => names.includes(name)).map(whole)];
}
