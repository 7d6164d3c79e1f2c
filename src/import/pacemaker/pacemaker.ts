/**
 * Imports Pacemaker's configuration, the CIB, from the output of `cibadmin --query`,
 * `crm configure show` or `pcs config`. Colocated resources become one group, which is sorted
 * according to the ordering constraints.
 *
 * @module
 */

import { readFencing } from "./stonith.ts";
import { NEEDS_PACEMAKER } from "../heartbeat/ha_cf.ts";
import { type Draft, type GroupDraft, plainName } from "../result/draft.ts";
import { addVolume } from "../result/services.ts";
import { tomlDuration } from "../result/toml.ts";
import type { Item } from "../tree/item.ts";
import { takeDuration, truthOf } from "../tree/values.ts";
import { enter, INFINITY, type Pairs, pairsOf, takeAttribute, takeScore } from "./cib.ts";
import {
  constrainGroups,
  type Edge,
  inStartOrder,
  readColocations,
  readOrder,
} from "./constraints.ts";
import { type Placement, readLocation, readOptIn } from "./locations.ts";
import { addPrimitive, isVolume } from "./primitive.ts";
import { explainCib } from "./reasons.ts";
import { type Primitive, Resources } from "./resources.ts";
import { followClones, reportCloneLimits } from "./clones.ts";

/** Translates the tree of a CIB. */
export function importPacemaker(roots: readonly Item[], draft: Draft): void {
  draft.notes.failover.delete(NEEDS_PACEMAKER);
  const cibs = roots.flatMap((root) => [root, ...enter(root, "cib")]);
  for (const status of cibs.flatMap((cib) => cib.all("status"))) {
    status.dismissAll("it is the state of the running cluster, not configuration");
  }
  const tops = cibs.flatMap((cib) => [cib, ...enter(cib, "configuration")]);
  const sections = (name: string) => tops.flatMap((top) => enter(top, name));
  const contents = (name: string) => sections(name).flatMap(({ children }) => children);
  const pairs = (name: string, kind: string) => pairsOf(sections(name), kind);
  // The XML form has these sections even if they are empty.
  for (const name of ["alerts", "acls", "tags"]) {
    for (const empty of tops.flatMap((top) => top.all(name))) {
      if (empty.children.length === 0) empty.take();
    }
  }
  for (const node of sections("nodes").flatMap((nodes) => nodes.all("node"))) readNode(node, draft);
  const properties = pairs("crm_config", "cluster_property_set");
  readProperties(properties, draft);
  // Old versions had properties in place of the sections with defaults.
  const withOld = (defaults: Pairs, name: string, old: string): Pairs =>
    properties.has(old) ? new Map([[name, properties.get(old)!], ...defaults]) : defaults;
  const [resourceDefaults, operationDefaults] = [
    withOld(pairs("rsc_defaults", "meta_attributes"), STICKINESS, `default-${STICKINESS}`),
    withOld(pairs("op_defaults", "meta_attributes"), "timeout", "default-action-timeout"),
  ];
  operationDefaults.get("timeout")?.dismiss("no imported operation inherits it");
  const resources = new Resources(contents("resources"), resourceDefaults, draft);
  readFencing(resources.fenceDevices, sections("fencing-topology"), properties, draft);
  addGroups(
    resources,
    contents("constraints"),
    operationDefaults,
    properties.get("symmetric-cluster"),
    draft,
  );
  roots.forEach(explainCib);
}

const STICKINESS = "resource-stickiness";

function readNode(element: Item, draft: Draft): void {
  const name = takeAttribute(element, "uname") ?? element.refuse("this node has no uname");
  if (/^(ping|remote)$/.test(element.attribute("type")?.value ?? "")) {
    return element.lose(`${name} is not a full cluster node, so it is left out`);
  }
  const node = draft.node(name, element.take(1));
  node.isMember = true;
  if (element.value !== "") node.id = element.value;
  for (const set of enter(element, "instance_attributes")) set.subject = name;
}

function readProperties(properties: Pairs, { cluster, oldUnits }: Draft): void {
  if (/^heartbeat$/i.test(properties.get("cluster-infrastructure")?.value ?? "")) {
    // Heartbeat starts Pacemaker itself.
    for (const unit of ["pacemaker", "corosync"]) oldUnits.delete(unit);
    oldUnits.add("heartbeat");
  }
  const name = plainName(properties.get("cluster-name")?.takeValue() ?? "");
  if (name !== "") cluster.name = name;
  const watchdog = properties.get("have-watchdog");
  if (!truthOf(watchdog?.value)) return;
  cluster.watchdog ??= "/dev/watchdog";
  watchdog!.take(1).requires(
    "the agent feeds /dev/watchdog in place of sbd; check the device, and disable sbd",
  );
}

function addGroups(
  resources: Resources,
  constraints: readonly Item[],
  defaults: Pairs,
  symmetric: Item | undefined,
  draft: Draft,
): void {
  const named = (name: string) => constraints.filter((each) => each.name === name);
  const colocations = readColocations(named("rsc_colocation"), resources);
  const { parts, followers } = colocations;
  const edges: Edge[] = [
    ...resources.sequences.flatMap((all) =>
      all.slice(1).map((then, at) => ({ first: all[at]!, then }))
    ),
    ...named("rsc_order").flatMap((order) => readOrder(order, resources)),
  ];
  const edgesTo = Map.groupBy(edges, ({ then }) => then);
  const groupOf = new Map<Primitive, GroupDraft>();
  const placements = new Map<GroupDraft, Placement>();
  const unmonitored: string[] = [];
  for (const part of parts) {
    const main = part.find(({ top }) => top.name === "group") ??
      part.findLast((primitive) => !isVolume(primitive)) ?? part[0]!;
    const group = draft.group(main.top.value);
    group.everywhere = part.every(({ top }) => resources.clones.has(top));
    placements.set(group, { scores: new Map(), usesPing: false });
    const sorted = part.toSorted((a, b) => rankOf(a) - rankOf(b));
    for (const primitive of inStartOrder(sorted, edgesTo)) {
      groupOf.set(primitive, group);
      const volume = resources.storage.volumeOf(primitive.element);
      if (volume !== undefined) {
        volume.shared = true;
        addVolume(group, volume);
      }
      if (addPrimitive(primitive, group, defaults, draft, part)) unmonitored.push(primitive.id);
    }
  }
  constrainGroups(edges, colocations, groupOf);
  const scope = { draft, resources, groupOf, placements };
  for (const location of named("rsc_location")) readLocation(location, scope);
  for (const part of parts) {
    const group = groupOf.get(part[0]!)!;
    readOptIn(symmetric, group, scope);
    readPlacement(part, group, placements.get(group)!, draft);
  }
  followClones(followers, scope);
  reportCloneLimits(scope);
  reportStopped(resources.primitives);
  reportRecovery(parts, groupOf, draft);
  if (unmonitored.length === 0) return;
  draft.notes.failover.add(
    `Pacemaker did not monitor ${unmonitored.join(", ")}, but bascule checks every resource and ` +
      'restarts it if it fails; to turn that off, set monitor_interval = "0s"',
  );
}

/** Where no constraint specifies an order, storage and addresses start before the services. */
function rankOf(primitive: Primitive): number {
  const { agent: { type }, top } = primitive;
  if (isVolume(primitive)) return 0;
  if (top.name === "group") return 3;
  return /^LVM/.test(type) ? 1 : /^(Filesystem|IPaddr2?|IPv6addr)$/.test(type) ? 2 : 3;
}

function readPlacement(
  part: readonly Primitive[],
  group: GroupDraft,
  { scores, usesPing }: Placement,
  { nodes, cluster }: Draft,
): void {
  const scoreOf = (node: typeof nodes[number]) => scores.get(node) ?? 0;
  const ranked = nodes.filter((node) => scores.has(node) || group.canRunOn(node))
    .filter((node) => !group.banned.has(node))
    .sort((a, b) => scoreOf(b) - scoreOf(a));
  const values = ranked.map(scoreOf);
  const [best = 0, worst = 0] = [values[0], values.at(-1)];
  group.prefer = best === worst || group.everywhere
    ? []
    : ranked.filter((it) => scoreOf(it) > Math.min(0, worst));
  // Each resource adds its own stickiness to the score of the node on which the group runs.
  const stickiness = part.reduce((sum, { meta }) => sum + takeScore(meta.get(STICKINESS)), 0);
  const second = values[1] ?? best;
  const movesBack = second <= -INFINITY || best > Math.min(INFINITY, second + stickiness);
  group.failback = group.prefer.length > 0 && movesBack ? "now" : "never";
  const expiries = part.flatMap(({ meta }) => meta.get("failure-timeout") ?? []);
  const longest = expiries.reduce((most, item) => Math.max(most, takeDuration(item)), 0);
  if (longest > 0) group.settings.set("failure_timeout", tomlDuration(longest));
  for (const item of expiries.filter((each) => takeDuration(each) !== longest)) {
    item.differs("a group has one failure_timeout, which is the longest of its resources");
  }
  // Ping targets affected only the resources that had a rule for them.
  if (cluster.ping.size > 0 && !usesPing && !group.everywhere) group.settings.set("ping", "[]");
}

/**
 * Reports how recovery from failures differs from Pacemaker's. These differences follow from
 * defaults, so they belong to no item of the file.
 */
function reportRecovery(
  parts: readonly (readonly Primitive[])[],
  groupOf: ReadonlyMap<Primitive, GroupDraft>,
  { notes }: Draft,
): void {
  const services = parts.map((part) => part.filter((each) => !isVolume(each)));
  const merged = services.filter((part) => part.some(({ top }) => top !== part[0]!.top));
  if (merged.length > 0) {
    notes.failover.add(
      `colocated resources were merged into ${
        merged.map(([it]) => groupOf.get(it!)!.name).join(", ")
      }: check the order. ` +
        "A restart of one resource now restarts those after it, and a resource that cannot run " +
        "anywhere stops its whole group",
    );
  }
  const lacks = (name: string) => services.flat().some(({ meta }) => !meta.has(name));
  const defaults = [
    ...lacks("migration-threshold") ? ["fails over after 3 restarts in 5 minutes (restarts)"] : [],
    ...lacks("failure-timeout") ? ["retries a failed node after 10 minutes (failure_timeout)"] : [],
  ];
  if (defaults.length > 0) {
    notes.difference.add(`by default, unlike Pacemaker, bascule ${defaults.join(" and ")}`);
  }
}

function reportStopped(primitives: readonly Primitive[]): void {
  const byRole = Map.groupBy(primitives, ({ meta }) => meta.get("target-role"));
  for (const [role, members] of byRole) {
    if (role === undefined || /^(started|master|promoted)$/i.test(role.takeValue())) continue;
    role.requires(
      `${members.map(({ id }) => id).join(", ")} ${members.length > 1 ? "were" : "was"} stopped, ` +
        'but bascule starts every resource. Remove what must stay stopped, or run "bascule stop ' +
        'GROUP" after the first start',
    );
  }
}
