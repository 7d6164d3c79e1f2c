/**
 * Imports `keepalived.conf`. Each VRRP instance, or each sync group of instances, becomes a group.
 * Every node has a different file, so the files of all nodes are needed to compare priorities.
 *
 * @module
 */

import { formatDuration } from "../../config/syntax/units.ts";
import type { Draft, GroupDraft } from "../result/draft.ts";
import { contentsOf, effective, type Item, type SourceFile } from "../tree/item.ts";
import { explain } from "../tree/reasons.ts";
import { takeDuration, takeInteger } from "../tree/values.ts";
import { REASONS } from "./reasons.ts";
import { keepLoadBalancer, requireChecker } from "./load_balancer.ts";
import { addHooks } from "./notify.ts";
import { addChecks } from "./tracking.ts";
import type { Rank } from "./weights.ts";
import { DEFINITIONS, mirror, readLinks, type Side, sidesOf } from "./sides.ts";
import { addAddresses, addRoutes } from "./addresses.ts";

/** One node's version of an instance or a sync group. */
interface Version {
  readonly side: Side;
  readonly section: Item;
}

/** All versions of one instance or sync group. The first one is translated. */
type Versions = readonly [Version, ...Version[]];

const DEFAULT_PRIORITY = 100;

/** Translates the file of one node or of each node, and returns the trees. */
export function importKeepalived(files: readonly SourceFile[], draft: Draft): readonly Item[] {
  const sides = sidesOf(files, draft);
  draft.withoutQuorum = "keepalived";
  readLinks(sides, draft);
  const [isBalancing, firstGroup] = [keepLoadBalancer(sides, draft), draft.groups.length];
  const instances = versionsOf(sides, "vrrp_instance");
  const groups = versionsOf(sides, "vrrp_sync_group");
  const byName = new Map(
    instances.flatMap((all) => all.map(({ section }) => [section.value, all] as const)),
  );
  const free = new Set(instances);
  for (const versions of groups) {
    const [version] = versions;
    const members = contentsOf(version.section, "group").flatMap((line) =>
      [line.name, ...line.take(Infinity).args].flatMap((name) => {
        const found = byName.get(name);
        if (found !== undefined && free.delete(found)) return [found];
        line.requires(`${name} is not an instance, or it is already in a sync group`);
        return [];
      })
    );
    if (members.length > 0) addGroup(members, versions, sides.length, draft);
    else version.section.lose("the sync group has no instances");
  }
  for (const instance of free) addGroup([instance], undefined, sides.length, draft);
  if (isBalancing) {
    draft.hasLeftOutService = true;
    const own = draft.groups.slice(firstGroup).filter(({ resources }) => resources.length > 0);
    requireChecker(own, sides, draft);
  }
  readIntervals(instances, draft);
  const explainAll = ({ children }: Item): void => {
    explain(children, REASONS);
    children.forEach(explainAll);
  };
  for (const { root } of sides) explainAll(root);
  // If the first node's definition of a script was translated, so were the other nodes' copies.
  const scripts = DEFINITIONS.flatMap((kind) => versionsOf(sides, kind)).filter(([{ section }]) =>
    section.used
  );
  for (const [first, ...others] of [...instances, ...groups, ...scripts]) {
    for (const { section } of others) mirror(first.section, section.take(1));
  }
  const model = sides.find(({ user }) => user?.used)?.user;
  for (const { user } of model === undefined ? [] : sides) {
    if (user?.text === model!.text) user.take(2);
    else if (!user?.used) user?.lose(`the scripts run as ${model!.value} on all nodes`);
  }
  return sides.map(({ root }) => root);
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
      if (!DEFINITIONS.includes(kind)) section.take(1);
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

function addGroup(
  instances: readonly Versions[],
  syncs: Versions | undefined,
  fileCount: number,
  draft: Draft,
): void {
  const sync = syncs?.[0];
  const firsts = instances.map(([first]) => first);
  const group = draft.group((sync ?? firsts[0]!).section.value);
  const ranks = readPreference(instances, group, draft);
  for (const versions of instances) {
    addAddresses(versions, group, draft);
    if (versions.length === fileCount) continue;
    versions[0].section.differs("not every node has this instance, but any node can run its group");
  }
  for (const [{ section }] of instances) addRoutes(section, group, draft);
  const parts = sync === undefined ? firsts : [...firsts, sync];
  for (const each of syncs ? [...instances, syncs] : instances) addHooks(each, group, draft);
  addChecks(instances, syncs, ranks, group, draft);
  if (group.resources.length === 0) {
    for (const { section } of parts) section.differs("it has no addresses, so it is not a group");
  }
}

/** The settings of one node that determine where an instance runs. */
function rankOf({ side, section: { children } }: Version) {
  const [state, priority, nopreempt, preempt, delay] = [
    "state",
    "priority",
    "nopreempt",
    "preempt",
    "preempt_delay",
  ]
    .map((name) => effective(children, name));
  if (state !== undefined && !/^(MASTER|BACKUP)$/.test(state.takeValue())) {
    state.differs("keepalived treats this as BACKUP, and so does the import");
  }
  const isMaster = state?.value === "MASTER";
  preempt?.take();
  const wait = delay === undefined ? 0 : takeDuration(delay);
  if (!isMaster) nopreempt?.take();
  else {
    // See the notes on nopreempt and preempt_delay in keepalived.conf(5).
    nopreempt?.differs("keepalived ignores this with state MASTER, and so does the import");
    if (wait > 0) {
      delay!.differs("keepalived ignores this with state MASTER, and so does the import");
    }
  }
  const backup = nopreempt !== undefined ? "never" : wait > 0 ? formatDuration(wait) : "now";
  return {
    node: side.node,
    isMaster,
    priority: priority === undefined ? DEFAULT_PRIORITY : takeInteger(priority),
    failback: isMaster ? "now" : backup,
  };
}

/** Sets `prefer` and `failback`, and returns the ranks of the nodes, the highest first. */
function readPreference(
  instances: readonly Versions[],
  group: GroupDraft,
  draft: Draft,
): readonly Rank[] {
  const [ranks = [], ...others] = instances.map((versions) =>
    versions.map(rankOf).sort((a, b) => b.priority - a.priority || +b.isMaster - +a.isMaster)
  );
  const [best, second] = [ranks[0]!, ranks[1]];
  for (const [index, [other]] of others.entries()) {
    if (other!.node === best.node && other!.failback === best.failback) continue;
    instances[index + 1]![0].section.requires(
      "the priority and the preemption of the first instance in the sync group apply to all",
    );
  }
  const known = ranks.map(({ node }) => node);
  const unknown = draft.nodes.filter((node) => !known.includes(node) && !node.witness);
  const isFirst = second !== undefined || best.isMaster || best.priority > DEFAULT_PRIORITY;
  group.prefer = isFirst ? [...known, ...unknown] : [...unknown, ...known];
  // A node never preempts another one with the same priority.
  group.failback = second?.priority === best.priority ? "never" : best.failback;
  if (second === undefined) {
    draft.notes.failover.add(
      `prefer and failback of group ${group.name} are a guess, because only the priority of ` +
        `${best.node.name} is known; import the keepalived.conf of every node`,
    );
  }
  return ranks;
}
