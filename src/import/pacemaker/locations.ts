/** Reads location constraints, which determine the allowed and preferred nodes, and the use of ping targets. */

import type { Draft, GroupDraft, NodeDraft } from "../result/draft.ts";
import type { Item } from "../tree/item.ts";
import { enter, INFINITY, isPassiveRole, patternOf, takeAttribute, takeScore } from "./cib.ts";
import { membersOf, resolve } from "./constraints.ts";
import type { Primitive, Resources } from "./resources.ts";
import { truthOf } from "../tree/values.ts";

/** What the location constraints specify for one group. */
export interface Placement {
  readonly scores: Map<NodeDraft, number>;
  usesPing: boolean;
}

/** The context of all location constraints. */
export interface Scope {
  readonly draft: Draft;
  readonly resources: Resources;
  readonly groupOf: ReadonlyMap<Primitive, GroupDraft>;
  readonly placements: ReadonlyMap<GroupDraft, Placement>;
}

/** Reads one constraint into the placements of the groups that it applies to. */
export function readLocation(constraint: Item, scope: Scope): void {
  const { draft, resources, groupOf, placements } = scope;
  if (constraint.value.startsWith("drbd-fence-by-handler")) {
    return constraint.lose(
      "DRBD added this because a replica is outdated. Before you migrate, let DRBD finish the " +
        "resync, or make sure that you keep the data of the current Primary",
    );
  }
  const sets = membersOf(constraint, [["rsc"]], "role");
  const matched = matching(constraint, resources);
  if (matched === undefined) {
    return constraint.lose(
      "only a simple rsc-pattern can be translated; write a constraint for each resource, and " +
        "import the file again",
    );
  }
  const ids = [...sets.flatMap((set) => set.ids), ...matched];
  const found = resolve(constraint, ids, resources, 1);
  if (found === undefined) return;
  const primitives = [...found.values()].map((reference) => reference.primitives[0]!);
  const groups = new Set(primitives.map((primitive) => groupOf.get(primitive)!));
  const rules = enter(constraint, "rule");
  const roles = [constraint, ...rules].map((element) => takeAttribute(element, "role"));
  if ([...roles, ...sets.map(({ detail }) => detail)].some(isPassiveRole)) {
    return constraint.lose("only the node that runs a group can be preferred, not the Secondary");
  }
  const apply = (nodes: readonly NodeDraft[], score: number) => {
    for (const group of groups) {
      for (const node of nodes) addScore(constraint, group, placements.get(group)!, node, score);
    }
  };
  const name = takeAttribute(constraint, "node");
  if (name !== undefined) {
    const node = draft.findNode(name);
    const score = takeScore(constraint.attribute("score"));
    if (node === undefined) constraint.lose(`the cluster has no node ${name}`);
    else apply([node], score);
  }
  for (const rule of rules) {
    const tests = rule.all("expression");
    const attributes = tests.map((test) => test.attribute("attribute")?.value ?? "");
    const isSimple = tests.length > 0 &&
      rule.children.every((child) => child.form === "attribute" || child.name === "expression");
    const isPing = (it: string) => resources.pingAttributes.has(it) || /(?<![a-z])ping/i.test(it);
    const nodes = isSimple ? nodesOf(rule, draft) : undefined;
    if (nodes !== undefined) apply(nodes, takeScore(rule.attribute("score")));
    else if (isSimple && attributes.every(isPing)) {
      for (const group of groups) placements.get(group)!.usesPing = true;
      if ([...groups].some(({ everywhere }) => everywhere)) {
        constraint.requires("instances run regardless of ping targets; give the group a check");
      }
      readPingRule(constraint, rule, draft);
    } else {
      constraint.lose("only rules that test the node name or the ping attribute are supported");
    }
  }
}

/** With `symmetric-cluster=false`, a group may run only on the nodes that a constraint names. */
export function readOptIn(
  symmetric: Item | undefined,
  group: GroupDraft,
  { draft, placements }: Scope,
): void {
  if (symmetric === undefined || truthOf(symmetric.value) !== false) return;
  symmetric.take(1);
  const { scores } = placements.get(group)!;
  for (const node of draft.nodes.filter((each) => group.canRunOn(each) && !scores.has(each))) {
    if (group.volumes.size === 0) group.banned.add(node);
    else {symmetric.requires(
        `${group.name} can now also run on ${node.name}, which stores its volumes`,
      );}
  }
}

/** The IDs that the pattern of a constraint selects, or undefined if it cannot be evaluated. */
function matching(constraint: Item, { references }: Resources): readonly string[] | undefined {
  const pattern = takeAttribute(constraint, "rsc-pattern");
  if (pattern === undefined) return [];
  const isNegated = pattern.startsWith("!");
  const expression = patternOf(pattern.slice(Number(isNegated)));
  if (expression === undefined) return undefined;
  // A pattern applies only to top-level resources.
  return [...references].filter(([id, { primitives: [first] }]) =>
    first?.top.value === id && expression.test(id) !== isNegated
  ).map(([id]) => id);
}

function addScore(
  constraint: Item,
  group: GroupDraft,
  { scores }: Placement,
  node: NodeDraft,
  score: number,
): void {
  if (!group.canRunOn(node) && score < 0) return;
  const before = scores.get(node) ?? 0;
  const isBanned = Math.min(before, score) <= -INFINITY;
  scores.set(node, isBanned ? -INFINITY : Math.min(INFINITY, before + score));
  // Pacemaker starts nothing on a node whose score is negative, but other scores can outweigh a finite one.
  if (isBanned && group.volumes.size === 0) group.banned.add(node);
  else if (score < 0) {
    constraint.requires(
      `${group.name} can now also run on ${node.name}` +
        (group.volumes.size > 0
          ? ", which is only less preferred, because a node that stores a group's volumes cannot be excluded"
          : "; to exclude that node, set nodes in the group"),
    );
  }
  if (/^cli-(prefer|ban|standby)-/.test(constraint.value)) {
    constraint.requires(
      "this is left over from a manual move; check prefer and nodes of the group",
    );
  }
}

/** The nodes for which a rule is true, if it tests nothing but their names. */
function nodesOf(rule: Item, { nodes }: Draft): readonly NodeDraft[] | undefined {
  const tests = rule.all("expression").map((test) =>
    ["attribute", "operation", "value"].map((name) => test.attribute(name)?.value ?? "")
  );
  const isByName = rule.attribute("score") !== undefined &&
    tests.every(([attribute, operation]) => attribute === "#uname" && /^(eq|ne)$/.test(operation!));
  if (!isByName) return undefined;
  const isAny = takeExpressions(rule) === "or";
  const short = (text = "") => text.toLowerCase().split(".")[0];
  for (const [, , value] of tests) {
    if (nodes.some(({ name }) => short(name) === short(value))) continue;
    rule.requires(`the files define no node ${value}; check prefer and nodes of the group`);
  }
  return nodes.filter(({ name }) => {
    const results = tests.map(([, is, value]) => (short(value) === short(name)) === (is === "eq"));
    return isAny ? results.includes(true) : !results.includes(false);
  });
}

/** Marks the expressions of a rule as translated, and returns the operator that combines them. */
function takeExpressions(rule: Item): string | undefined {
  for (const test of enter(rule, "expression")) {
    for (const name of ["attribute", "operation", "value", "type"]) takeAttribute(test, name);
  }
  return takeAttribute(rule, "boolean-op") ?? takeAttribute(rule, "boolean_op");
}

function readPingRule(constraint: Item, rule: Item, { cluster }: Draft): void {
  takeExpressions(rule);
  for (const name of ["score-attribute", "score_attribute"]) takeAttribute(rule, name);
  const score = takeScore(rule.attribute("score"));
  if (cluster.ping.size === 0) {
    constraint.lose("the files have no ping targets; list them as ping in [cluster]");
  } else if (score <= -INFINITY) {
    constraint.differs(
      "the group moves to a node that reaches more ping targets, but it keeps running if no node " +
        "reaches any",
    );
  } else {
    constraint.requires(
      "the group always moves to the node that reaches the most ping targets, regardless of " +
        "this rule's condition, its score and the stickiness",
    );
  }
}
