/**
 * Imports `keepalived.conf`. Each VRRP instance, or each sync group of instances, becomes a group.
 * Every node has a different file, and each file is read on its own. What it does not specify does
 * not apply to its node.
 *
 * @module
 */

import { formatDuration } from "../../config/syntax/units.ts";
import type { Draft, GroupDraft } from "../result/draft.ts";
import { contentsOf, effective, type Item, type SourceFile } from "../tree/item.ts";
import { explain } from "../tree/reasons.ts";
import { takeDuration, takeInteger, truthOf } from "../tree/values.ts";
import { REASONS } from "./reasons.ts";
import { keepLoadBalancer, reportHandover, reportMissingFiles } from "./load_balancer.ts";
import { addHooks } from "./notify.ts";
import { readOwnServices } from "./own_service.ts";
import { addChecks, distinctProbes, type Probe } from "./probes.ts";
import { reviewPrograms } from "./script_review.ts";
import { trackedProbes } from "./tracking.ts";
import { OWNER_PRIORITY, rangeOf, type Rank } from "./weights.ts";
import { readLinks, type Side, sidesOf, type Version } from "./sides.ts";
import { addAddresses, addRoutes } from "./addresses.ts";

/** The versions of one instance or sync group in the files that have it. */
type Versions = readonly [Version, ...Version[]];

/** The sections that become one group. */
interface Sections {
  readonly instances: readonly Versions[];
  readonly sync?: Versions;
}

const DEFAULT_PRIORITY = 100;

/** Translates the file of one node or of each node, and returns the trees. */
export function importKeepalived(files: readonly SourceFile[], draft: Draft): readonly Item[] {
  const sides = sidesOf(files, draft);
  draft.withoutQuorum = "keepalived";
  readLinks(sides, draft);
  const services = readOwnServices(sides, draft);
  const balancers = services.isBalancing ? keepLoadBalancer(sides, draft) : [];
  if (!services.isBalancing) reportMissingFiles(sides, draft);
  draft.hasLeftOutService ||= services.isBalancing;
  const instances = versionsOf(sides, "vrrp_instance");
  const groups = sectionsOfGroups(instances, versionsOf(sides, "vrrp_sync_group"))
    .map((sections) => addGroup(sections, sides, [...services.probes, ...balancers], draft))
    .filter(({ resources }) => resources.length > 0);
  if (services.isBalancing) reportHandover(groups, sides, draft);
  for (const { name, failback } of services.probes.length > 0 ? groups : []) {
    if (failback === "never") continue;
    draft.notes.failover.add(
      `consider failback = "never" for group ${name}. The group returns to its preferred node when ` +
        "the service answers again, whereas a stopped keepalived waited for an administrator",
    );
  }
  readIntervals(instances, draft);
  const replacedScripts = new Set(services.probes.map(({ source }) => source));
  for (const { root } of sides) {
    reviewPrograms(root, replacedScripts, draft);
    explain(root.descendants(), REASONS);
  }
  return sides.map(({ root }) => root);
}

/** An instance belongs to a sync group if the file of any node puts it there. */
function sectionsOfGroups(instances: readonly Versions[], syncs: readonly Versions[]): Sections[] {
  const free = new Set(instances);
  const synced = syncs.flatMap((sync) => {
    const lists = sync.map((version) => membersOf(version, instances, free));
    const members = [...new Set(lists.flat())];
    for (const member of members) free.delete(member);
    for (const [index, { section }] of sync.entries()) {
      if (members.length === 0) section.lose("the sync group has no instances");
      else if (lists[index]!.length < members.length) section.requires(UNEQUAL_SYNC);
    }
    return members.length === 0 ? [] : [{ instances: members, sync }];
  });
  return [...synced, ...[...free].map((instance) => ({ instances: [instance] }))];
}

const UNEQUAL_SYNC = "the nodes disagree about the instances of this sync group, but they now " +
  "move together on all nodes. If they must not, split the group";

function membersOf(
  { side, section }: Version,
  instances: readonly Versions[],
  free: ReadonlySet<Versions>,
): Versions[] {
  return contentsOf(section, "group").flatMap((line) =>
    [line.name, ...line.take(Infinity).args].flatMap((name) => {
      const found = instances.find((versions) => versionOn(side, versions)?.section.value === name);
      if (found !== undefined && free.has(found)) return [found];
      line.requires(`${name} is not an instance, or it is already in a sync group`);
      return [];
    })
  );
}

function versionOn(side: Side, versions: Versions | undefined): Version | undefined {
  return versions?.find((version) => version.side === side);
}

/** Sections correspond if they share a router ID, and otherwise if they have the same name. */
function versionsOf(sides: readonly Side[], kind: string): readonly Versions[] {
  const all: [Version, ...Version[]][] = [];
  const known = new Map<string, [Version, ...Version[]]>();
  for (const side of sides) {
    for (const section of side.root.all(kind)) {
      if (section.args.length === 0 || !section.isSection) {
        section.refuse(`${kind} needs a name and a section in braces`);
      }
      section.take(1);
      const id = section.all("virtual_router_id").at(-1)?.value;
      // Match by router ID and name first, because instances on different networks can share an ID.
      const name = `name ${section.value}`;
      const keys = id === undefined ? [name] : [`id ${id} ${name}`, `id ${id}`, name];
      let versions = keys.map((key) => known.get(key))
        .find((each) => each?.every((version) => version.side !== side));
      if (versions === undefined) all.push(versions = [{ side, section }]);
      else versions.push({ side, section });
      for (const key of keys) known.set(key, versions);
    }
  }
  return all;
}

/** VRRP fails over after three advertisements were missed. The shortest interval applies to all. */
function readIntervals(instances: readonly Versions[], { cluster }: Draft): void {
  const intervals = instances.flat().map(({ section }) => {
    const item = effective(section.children, "advert_int");
    return { item, value: item === undefined ? 1000 : takeDuration(item) || 1000 };
  });
  if (intervals.length === 0) return;
  const shortest = intervals.reduce((least, { value }) => Math.min(least, value), Infinity);
  cluster.keepalive ??= shortest;
  cluster.deadtime ??= 3 * shortest;
  for (const { item, value } of intervals) {
    if (value !== cluster.keepalive) item?.differs("all groups share the keepalive of [cluster]");
  }
}

/** @param shared the tests that apply to all groups of their node */
function addGroup(
  { instances, sync }: Sections,
  all: readonly Side[],
  shared: readonly Probe[],
  draft: Draft,
): GroupDraft {
  const { section: first } = (sync ?? instances[0]!)[0];
  const group = draft.group(first.value);
  const instancesOn = (side: Side) => instances.flatMap((each) => versionOn(side, each) ?? []);
  const sides = all.filter((side) => instancesOn(side).length > 0);
  for (const { node } of all.filter((side) => !sides.includes(side))) {
    group.banned.add(node);
    first.requires(
      `${node.name} does not have this, so group ${group.name} never fails over to it. If it ` +
        "should, remove nodes from the group",
    );
  }
  if (sync !== undefined && sync.length < sides.length) first.requires(UNEQUAL_SYNC);
  const bySide = instances.map((versions) => sides.map((side) => versionOn(side, versions)));
  for (const versions of bySide) addAddresses(versions, group, draft);
  for (const versions of bySide) addRoutes(versions, group, draft);
  const parts = sync === undefined ? instances : [...instances, sync];
  for (const versions of parts) addHooks(versions, sides, group, draft);
  const probes = distinctProbes([
    ...sides.flatMap((side) => trackedProbes(instancesOn(side), versionOn(side, sync), group)),
    ...shared.filter(({ side }) => sides.includes(side)),
  ]);
  addChecks(probes, sides, readPreference(instances, probes, group, draft), group, draft);
  for (const { section } of group.resources.length === 0 ? parts.flat() : []) {
    section.requires("no address of it was imported, so it is not a group");
  }
  return group;
}

/** The settings of one node that determine where an instance runs. */
function rankOf(version: Version, probes: readonly Probe[]) {
  const { side, section: { children } } = version;
  const state = effective(children, "state");
  if (state !== undefined && !/^(MASTER|BACKUP)$/.test(state.takeValue())) {
    state.differs("keepalived treats this as BACKUP, and so does the import");
  }
  const isMaster = state?.value === "MASTER";
  const priority = effective(children, "priority");
  const configured = priority === undefined ? DEFAULT_PRIORITY : takeInteger(priority);
  const weights = probes.filter((probe) => probe.side === side).map(({ weight }) => weight)
    .filter((weight) => typeof weight === "number");
  const failback = failbackOf(version, isMaster, configured);
  return { node: side.node, isMaster, configured, failback, ...rangeOf(configured, weights) };
}

/** Follows `vrrp_complete_instance` in keepalived's `vrrp.c`, which clears contradictory settings. */
function failbackOf({ side, section }: Version, isMaster: boolean, priority: number): string {
  effective(section.children, "preempt")?.take();
  const nopreempt = effective(section.children, "nopreempt")?.take();
  const delay = effective(section.children, "preempt_delay");
  const wait = delay === undefined ? 0 : takeDuration(delay);
  const strict = isStrict(side, section);
  // In strict mode, only the owner of the addresses starts as MASTER.
  const startsAsMaster = priority === OWNER_PRIORITY || isMaster && !strict;
  if (nopreempt !== undefined && !startsAsMaster) return "never";
  nopreempt?.differs(
    "keepalived ignores this on a node that starts as MASTER, and so does the import",
  );
  if (wait === 0) return "now";
  if (!startsAsMaster && !strict) return formatDuration(wait);
  delay!.differs(
    "keepalived ignores this in strict mode or with state MASTER, and so does the import",
  );
  return "now";
}

function isStrict({ root }: Side, instance: Item): boolean {
  const own = instance.all("strict_mode").at(-1);
  if (own !== undefined) return truthOf(own.value) !== false;
  return root.all("global_defs").some((globals) => globals.all("vrrp_strict").length > 0);
}

/** Sets `prefer` and `failback`, and returns the ranks of the nodes, the highest first. */
function readPreference(
  instances: readonly Versions[],
  probes: readonly Probe[],
  group: GroupDraft,
  draft: Draft,
): readonly Rank[] {
  const [ranks = [], ...others] = instances.map((versions) =>
    versions.map((version) => rankOf(version, probes)).sort((a, b) =>
      b.priority - a.priority || b.configured - a.configured || +b.isMaster - +a.isMaster
    )
  );
  const [best, second] = [ranks[0]!, ranks[1]];
  for (const [index, [other]] of others.entries()) {
    if (other!.node === best.node && other!.failback === best.failback) continue;
    instances[index + 1]![0].section.requires(
      "the priority and the preemption of the first instance in the sync group apply to all",
    );
  }
  const known = ranks.map(({ node }) => node);
  const unknown = draft.nodes.filter((node) =>
    !known.includes(node) && !node.witness && !group.banned.has(node)
  );
  const isFirst = second !== undefined || best.isMaster || best.configured > DEFAULT_PRIORITY;
  group.prefer = isFirst ? [...known, ...unknown] : [...unknown, ...known];
  // A node never preempts another one with the same priority.
  group.failback = second?.priority === best.priority ? "never" : best.failback;
  if (second === undefined && unknown.length > 0) {
    draft.notes.failover.add(
      `prefer and failback of group ${group.name} are a guess, because only the priority of ` +
        `${best.node.name} is known; import the keepalived.conf of every node`,
    );
  }
  return ranks;
}
