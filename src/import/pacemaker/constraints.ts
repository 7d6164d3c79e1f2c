/** Reads colocation and ordering constraints, which determine the groups and their start order. */

import type { GroupDraft } from "../result/draft.ts";
import type { Item } from "../tree/item.ts";
import { takeTruth } from "../tree/values.ts";
import { enter, INFINITY, isPassiveRole, takeAttribute, takeScore } from "./cib.ts";
import type { Primitive, Reference, Resources } from "./resources.ts";

/** Resources that a constraint names together: a `resource_set`, or a single resource. */
interface Members {
  readonly ids: readonly string[];
  readonly isSequential: boolean;
  /** The role in a colocation, or the action in an order. */
  readonly detail: string | undefined;
}

/** `then` starts after `first`. The edges within a Pacemaker group have no constraint. */
export interface Edge {
  readonly first: Primitive;
  readonly then: Primitive;
  readonly constraint?: Item;
  readonly isOptional?: boolean;
}

/** The sets of a constraint. `keys` are the attributes of its plain form, with their old names. */
export function membersOf(constraint: Item, keys: readonly string[][], detail: string): Members[] {
  const sets = enter(constraint, "resource_set").map((set) => {
    const sequential = set.attribute("sequential");
    if (set.attribute("require-all")?.value === "true") takeAttribute(set, "require-all");
    return {
      ids: enter(set, "resource_ref").map(({ value }) => value),
      isSequential: sequential === undefined || takeTruth(sequential),
      detail: takeAttribute(set, detail),
    };
  });
  const plain = keys.flatMap((names) => {
    const key = names.find((name) => constraint.attribute(name) !== undefined);
    if (key === undefined) return [];
    const own = takeAttribute(constraint, `${key}-${detail}`) ??
      takeAttribute(constraint, `${key}_${detail}`);
    return [{ ids: [takeAttribute(constraint, key)!], isSequential: true, detail: own }];
  });
  return [...plain, ...sets];
}

/** Looks up the IDs of a constraint, and reports those that become no resources. */
export function resolve(
  constraint: Item,
  ids: readonly string[],
  { references }: Resources,
  least: number,
): ReadonlyMap<string, Reference> | undefined {
  const found = new Map<string, Reference>();
  const lost = ids.filter((id) => {
    const reference = references.get(id);
    if (reference?.primitives.length) found.set(id, reference);
    return !found.has(id) && reference?.unneeded === undefined;
  });
  const why = `this no longer applies, because the import left out ${
    lost.join(", ") || "its resource"
  }`;
  if (found.size >= least) {
    if (lost.length > 0) constraint.requires(`a part of ${why}`);
    constraint.take(1);
    return found;
  }
  const unneeded = ids.map((id) => references.get(id)?.unneeded).find(Boolean);
  if (lost.length === 0 && unneeded !== undefined) constraint.dismissAll(unneeded);
  else if (least === 1) constraint.lose(why);
  else {
    const relation = constraint.name === "rsc_order" ? " started before " : " ran together with ";
    constraint.lose(`${why}: ${ids.join(relation)}`);
  }
  return undefined;
}

/** The result of the colocation constraints. */
export interface Colocations {
  /** The primitives that must run on one node, in the order of the file. */
  readonly parts: readonly (readonly Primitive[])[];
  /** `yielding` must not run on the same node as `other`. */
  readonly rivals: readonly { constraint: Item; yielding: Primitive; other: Primitive }[];
  /** `follower` runs only on a node where an instance of `clone` is running. */
  readonly followers: readonly { constraint: Item; follower: Primitive; clone: Primitive }[];
}

const WITH_CLONE =
  "this no longer applies to the clone. To run a group where an instance is running, give the group a check with instance = …";

/** Reads all colocation constraints. */
export function readColocations(constraints: readonly Item[], resources: Resources): Colocations {
  const leaders = new Map<Item, Item>();
  const leaderOf = ({ top }: Primitive): Item => {
    let leader = top;
    for (let next; (next = leaders.get(leader)) !== undefined; leader = next) {
      leaders.set(leader, leaders.get(next) ?? next);
    }
    return leader;
  };
  const rivals: Colocations["rivals"][number][] = [];
  const followers: Colocations["followers"][number][] = [];
  const isCloned = ({ top }: Primitive) => resources.clones.has(top);
  const storing = new Set(
    resources.primitives.filter((it) => resources.storage.volumeOf(it.element)).map(({ top }) =>
      top
    ),
  );
  for (const constraint of constraints) {
    const sets = membersOf(constraint, [["rsc", "from"], ["with-rsc", "to"]], "role");
    const found = resolve(constraint, sets.flatMap(({ ids }) => ids), resources, 2);
    if (found === undefined) {
      reportLostPrimary(constraint, resources);
      continue;
    }
    const [first, ...others] = [...found.values()].map(({ primitives }) => primitives[0]!);
    const members = [first!, ...others];
    // A cloned service joins the group of its file system, so that it stops before the unmount.
    const isStack = members.every(isCloned) && members.some(({ top }) => storing.has(top));
    const [set] = constraint.all("resource_set");
    const score = takeScore(constraint.attribute("score") ?? set?.attribute("score"));
    if ((takeAttribute(constraint, "node-attribute") ?? "#uname") !== "#uname") {
      constraint.lose("colocation by a node attribute is not supported");
    } else if (sets.some(({ detail }) => isPassiveRole(detail))) {
      constraint.lose("a group runs where its volumes are Primary, never with a Secondary");
    } else if (sets.length === 1 && !sets[0]!.isSequential) {
      constraint.lose("a single set that is not sequential did not colocate its members either");
    } else if (score >= INFINITY && set === undefined && isCloned(others[0]!) && !isStack) {
      followers.push({ constraint, follower: first!, clone: others[0]! });
    } else if (score >= INFINITY) {
      // A clone that depended on an uncloned resource ran only one instance, so it joins that
      // group.
      const joined = members.filter((each) => set === undefined || isStack || !isCloned(each));
      for (const other of joined) {
        if (leaderOf(other) !== leaderOf(joined[0]!)) {
          leaders.set(leaderOf(other), leaderOf(joined[0]!));
        }
      }
      if (joined.length < members.length) constraint.requires(WITH_CLONE);
    } else if (members.some(isCloned)) {
      constraint.lose(WITH_CLONE);
    } else if (score <= -INFINITY && set === undefined) {
      rivals.push({ constraint, yielding: first!, other: others[0]! });
    } else {
      constraint.lose(
        score < 0
          ? "the resources can now share a node; add never_with = […] to the less important " +
            "group, or list different nodes in each group's prefer"
          : "optional colocation is not supported, so the resources can run on different " +
            "nodes; add together_with = […] to one group, or give the groups the same prefer list",
      );
    }
  }
  return { parts: [...Map.groupBy(resources.primitives, leaderOf).values()], rivals, followers };
}

/** Reports a colocation with the primary of a clone that was left out. */
function reportLostPrimary(constraint: Item, { references, draft }: Resources): void {
  const [follower = "", clone = "", role = ""] = ["rsc", "with-rsc", "with-rsc-role"]
    .map((name) => constraint.attribute(name)?.value);
  if (!/^(master|promoted)$/i.test(role) || constraint.losses.size === 0) return;
  if (!references.get(follower)?.primitives.length) return;
  if (takeScore(constraint.attribute("score")) <= 0) return;
  draft.notes.failover.add(
    `${follower} followed the primary of ${clone}, which was not imported, so ${follower} can now ` +
      `start on any node. Before you start bascule, follow the advice for ${clone}`,
  );
}

/** Reads one ordering constraint. */
export function readOrder(constraint: Item, resources: Resources): readonly Edge[] {
  // Heartbeat 2 wrote that "from" starts after "to", unless the type was "before".
  const old = takeAttribute(constraint, "type") === "before" ? ["from", "to"] : ["to", "from"];
  const sets = membersOf(constraint, [["first", old[0]!], ["then", old[1]!]], "action");
  const isPlain = constraint.all("resource_set").length === 0;
  const fallback = takeAttribute(constraint, "action") ?? "start";
  const actions = sets.map(({ detail }) =>
    detail ?? (isPlain ? sets[0]!.detail : null) ?? fallback
  );
  const isStop = actions.every((action) => /^(stop|demote)$/.test(action));
  const ids = sets.flatMap((set) => set.ids);
  const found = resolve(constraint, isStop ? ids.toReversed() : ids, resources, 2);
  if (found === undefined) return [];
  const kind = takeAttribute(constraint, "kind")?.toLowerCase();
  const score = constraint.attribute("score");
  const isOptional = score !== undefined && takeScore(score) === 0 || kind === "optional";
  // Resources always stop in the reverse of their start order.
  takeAttribute(constraint, "symmetrical");
  if (kind === "serialize" || !isStop && !actions.every((it) => /^(start|promote)$/.test(it))) {
    constraint.lose("only start orders and stop orders are supported");
    return [];
  }
  const steps = sets.flatMap(({ ids, isSequential }) => {
    const members = ids.flatMap((id) => found.get(id) ?? []);
    return isSequential ? members.map((member) => [member]) : members.length > 0 ? [members] : [];
  });
  if (isStop) steps.reverse();
  return steps.slice(1).flatMap((later, index) =>
    steps[index]!.flatMap((earlier) =>
      later.map(({ primitives }) => (
        { first: earlier.primitives.at(-1)!, then: primitives[0]!, constraint, isOptional }
      ))
    )
  );
}

/** Sorts primitives so that each follows its predecessors and otherwise keeps its position. */
export function inStartOrder(
  primitives: readonly Primitive[],
  edgesTo: ReadonlyMap<Primitive, readonly Edge[]>,
): readonly Primitive[] {
  const members = new Set(primitives);
  const done = new Set<Primitive>();
  const depths = new Map<Primitive, number>();
  for (const start of primitives) {
    // The search is not recursive, because a chain can be as long as the file.
    const path: { primitive: Primitive; next: number; via?: Edge }[] = [];
    const visit = (primitive: Primitive, via?: Edge) =>
      depths.set(primitive, path.push({ primitive, next: 0, ...via && { via } }));
    if (!done.has(start)) visit(start);
    for (let step; (step = path.at(-1)) !== undefined;) {
      const edge = edgesTo.get(step.primitive)?.[step.next++];
      if (edge === undefined) done.add(path.pop()!.primitive);
      else if (!members.has(edge.first) || done.has(edge.first)) continue;
      else if (!depths.has(edge.first)) visit(edge.first, edge);
      else reportCycle([edge, ...path.slice(depths.get(edge.first)).flatMap((it) => it.via ?? [])]);
    }
  }
  return [...done];
}

function reportCycle(edges: readonly Edge[]): void {
  for (const { constraint } of edges) {
    constraint?.requires("the ordering constraints form a cycle; check the order of the resources");
  }
}

/** Translates the constraints between resources that are in different groups. */
export function constrainGroups(
  edges: readonly Edge[],
  { rivals, followers }: Colocations,
  groupOf: ReadonlyMap<Primitive, GroupDraft>,
): void {
  for (const { first, then, constraint, isOptional } of edges) {
    const [earlier, later] = [groupOf.get(first)!, groupOf.get(then)!];
    if (earlier === later) continue;
    later.after.add(earlier);
    if (isOptional) continue;
    const follows = earlier.everywhere &&
      followers.some((it) =>
        groupOf.get(it.follower) === later && groupOf.get(it.clone) === earlier
      );
    constraint?.requires(
      follows
        ? `group ${later.name} runs only where group ${earlier.name} runs, but it keeps running ` +
          `while a resource of ${earlier.name} is restarted`
        : `after sets only the order: group ${later.name} also runs without group ` +
          `${earlier.name}, and it is not restarted with it. If it must be, merge the groups`,
      follows ? "difference" : "failover",
    );
  }
  for (const { constraint, yielding, other } of rivals) {
    const [own, rival] = [groupOf.get(yielding)!, groupOf.get(other)!];
    if (own === rival) constraint.lose("other constraints put these resources into one group");
    else if (!rival.neverWith.has(own)) own.neverWith.add(rival);
  }
}
