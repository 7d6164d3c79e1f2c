/**
 * Imports Pacemaker's configuration (the CIB) from the output of `cibadmin --query`. Colocated
 * resources become one group, sorted according to the ordering constraints.
 *
 * @module
 */

import { formatDuration } from "../config/syntax/units.ts";
import {
  type Draft,
  type GroupDraft,
  plainName,
  type ResourceDraft,
  type SourceFile,
  tomlText,
} from "./draft.ts";
import { milliseconds } from "./duration.ts";
import { addPing } from "./heartbeat.ts";
import { plainLocation } from "./pacemaker_locations.ts";
import { META, NOT_READ, ON_FAIL, PROPERTIES } from "./pacemaker_notes.ts";
import { readPrimitive } from "./pacemaker_primitive.ts";
import { descendants, type Element, readXml } from "./xml.ts";

/** Scores of Pacemaker's; beyond a million they are infinite. */
const INFINITY = 1_000_000;

/** Taken over, or what a volume does by itself. */
const TAKEN_META =
  /^(resource-stickiness|failure-timeout|promotable|notify|interleave|ordered|clone-|master-|promoted-)/;

/** What is placed as one: a primitive, a group, or a clone. */
interface Unit {
  readonly id: string;
  readonly element: Element;
  /** Every id within, itself included. */
  readonly ids: ReadonlySet<string>;
}

/** Reads a CIB. */
export function importPacemaker(file: SourceFile, draft: Draft): void {
  const root = readXml(file);
  const note = (text: string) => draft.cluster.notes.push(`${file.name}, ${text}`);
  for (const node of descendants(root, "node").filter(({ attributes }) => attributes.uname)) {
    const its = draft.node(node.attributes.uname!);
    if (pairs(node).standby === "on") {
      its.notes.push(
        `this node was in standby mode; to restore that, run "bascule standby ${its.name}"`,
      );
    }
  }
  readProperties(root, draft, note);
  for (const element of descendants(root, "configuration").flatMap(({ children }) => children)) {
    const why = NOT_READ[element.name];
    if (why !== undefined && element.children.length > 0) note(`${element.name}: ${why}`);
  }
  const all = descendants(root, "resources")[0]?.children ?? [];
  const templates = new Map(
    all.filter(({ name }) => name === "template").map((each) => [each.attributes.id, each]),
  );
  const resources = all.filter(({ name }) => name !== "template").map((each) =>
    withTemplate(each, templates)
  );
  for (const ping of resources.flatMap(primitivesOf).filter(isPing)) {
    for (const target of (pairs(ping).host_list ?? "").split(/\s+/).filter((one) => one !== "")) {
      addPing(target, draft, (why) => note(`primitive ${ping.attributes.id}: ${why}`));
    }
  }
  const defaults = Object.fromEntries(descendants(root, "rsc_defaults").flatMap(settingsOf));
  const stickiness = pairs(root)["default-resource-stickiness"];
  if (stickiness !== undefined) defaults["resource-stickiness"] ??= stickiness;
  const units = unitsOf(resources, draft, note);
  const known = new Set(units.flatMap(({ ids }) => [...ids]));
  const constraints = (descendants(root, "constraints")[0]?.children ?? [])
    .map((each) => plainLocation(each, known));
  const parts = together(units, constraints);
  for (const members of parts) {
    const group = groupOf(inOrder(members, constraints), constraints, defaults, draft);
    draft.groups.push(group);
    for (const each of constraints.filter((one) => isAbout(one, members) && isBan(one))) {
      const { node = "", id } = each.attributes;
      if (!mayRun(group, node, draft)) continue;
      draft.open.push(
        `${group.name} can now also run on ${node}, which ${id} prohibited: install the ` +
          `group's software on ${node}, or make ${node} a witness if it must not run any group`,
      );
    }
  }
  for (const constraint of constraints) {
    const why = whyNotTaken(constraint, parts);
    if (why !== undefined) note(`${constraint.name} ${constraint.attributes.id}: ${why}`);
  }
  for (const [name, value] of Object.entries(defaults)) {
    if (["resource-stickiness", "failure-timeout"].includes(name)) continue;
    const restarts = "set restarts on each resource; the default is 3 in 5 minutes";
    note(
      `default ${name}=${value}: ${
        name === "migration-threshold" ? restarts : "has no equivalent in bascule"
      }`,
    );
  }
}

/** What holds for the whole cluster. */
function readProperties(root: Element, draft: Draft, note: (text: string) => void): void {
  for (const property of descendants(root, "cluster_property_set").flatMap(settingsOf)) {
    const [name, value] = property;
    if (name === "cluster-name" && plainName(value) !== "") draft.cluster.name ??= plainName(value);
    // It says that sbd feeds one, whose path is in a file of its own.
    if (name === "have-watchdog" && value === "true") draft.cluster.watchdog = "/dev/watchdog";
    const why = PROPERTIES[name] ?? "has no equivalent in bascule";
    if (why !== "") note(`property ${name}=${value}: ${why}`);
  }
}

/** The resources that become part of a group; a note says what becomes of the others. */
function unitsOf(
  resources: readonly Element[],
  draft: Draft,
  note: (text: string) => void,
): readonly Unit[] {
  return resources.flatMap((element): Unit[] => {
    const { id = "" } = element.attributes;
    const why = whyNoUnit(element, draft);
    if (why === undefined) {
      const ids = descendants(element, "primitive").concat(descendants(element, "group"));
      return [{
        id,
        element,
        ids: new Set([id, ...ids.map(({ attributes }) => attributes.id ?? "")]),
      }];
    }
    if (why !== "") note(`${element.name} ${id}: ${why}`);
    return [];
  });
}

/** `nvpair` elements by name. */
export function pairs(element: Element): Readonly<Record<string, string>> {
  return Object.fromEntries(settingsOf(element));
}

function settingsOf(element: Element): [string, string][] {
  return descendants(element, "nvpair").map((
    { attributes: { name = "", value = "" } },
  ) => [name, value]);
}

/** With all that its template and those of the resources within say, where they do not say it themselves. */
function withTemplate(
  element: Element,
  templates: ReadonlyMap<string | undefined, Element>,
): Element {
  const template = element.name === "primitive"
    ? templates.get(element.attributes.template)
    : undefined;
  return {
    name: element.name,
    attributes: { ...template?.attributes, ...element.attributes },
    children: [
      ...template?.children ?? [],
      ...element.children.map((each) => withTemplate(each, templates)),
    ],
  };
}

function primitivesOf(element: Element): readonly Element[] {
  return element.name === "primitive" ? [element] : descendants(element, "primitive");
}

function isPing({ attributes: { type = "" } }: Element): boolean {
  return /^ping/.test(type);
}

/** Whether one of the copies was Master. */
function isPromotable(element: Element): boolean {
  return element.name === "master" ||
    metaOf(element).flatMap(settingsOf).some(([name, value]) =>
      name === "promotable" && value === "true"
    );
}

/** Why a resource is in no group; undefined: it is in one; empty: it is taken over in another way. */
function whyNoUnit(element: Element, draft: Draft): string | undefined {
  const primitives = primitivesOf(element);
  const [first] = primitives;
  if (first === undefined) return "has no equivalent in bascule";
  const { class: kind, type = "" } = first.attributes;
  if (kind === "stonith") {
    return 'for fencing, set quorum = "fencing" and give each node a fence command that does ' +
      `what ${type} did`;
  }
  if (primitives.every(isPing)) return "";
  if (element.name === "primitive" || element.name === "group" || type === "drbd") return undefined;
  if (element.name === "bundle") {
    return "write a resource of kind process that runs the container in the foreground";
  }
  if (isPromotable(element)) {
    draft.open.push(
      `${element.attributes.id} is a promotable clone of ${type}, but bascule promotes only ` +
        "volumes. Put its data on a volume and run a single instance in the group that has its " +
        "virtual IP address; never start it on both nodes",
    );
    return "see the top of this file";
  }
  return "this resource ran on every node; let systemd start it at boot";
}

/** The parts of the resources that run on one node, in the order of the file. */
function together(units: readonly Unit[], constraints: readonly Element[]): Unit[][] {
  const parts = units.map((unit) => [unit]);
  for (const constraint of constraints) {
    if (constraint.name !== "rsc_colocation" || scoreOf(constraint) < INFINITY) continue;
    if (isWithSecondary(constraint)) continue;
    const ids = membersOf(constraint, ["rsc", "with-rsc"]);
    const joined = parts.filter((part) => part.some((unit) => ids.some((id) => unit.ids.has(id))));
    const [first, ...rest] = joined;
    for (const part of rest) {
      first!.push(...part);
      parts.splice(parts.indexOf(part), 1);
    }
  }
  return parts.map((part) => part.toSorted((a, b) => units.indexOf(a) - units.indexOf(b)));
}

/** Volumes first, and each before what the orders start after it. */
function inOrder(units: readonly Unit[], constraints: readonly Element[]): readonly Unit[] {
  const before = constraints.filter(({ name }) => name === "rsc_order").flatMap((order) => {
    const ids = membersOf(order, ["first", "then"]);
    return ids.slice(1).map((id, index) => [ids[index]!, id] as const);
  });
  const waiting = units.toSorted((a, b) => Number(isVolume(b)) - Number(isVolume(a)));
  const result: Unit[] = [];
  while (waiting.length > 0) {
    const free = waiting.findIndex((unit) =>
      !before.some(([first, then]) =>
        unit.ids.has(then) && waiting.some((other) => other !== unit && other.ids.has(first))
      )
    );
    // Orders that go round in a circle leave the order of the file.
    result.push(...waiting.splice(Math.max(0, free), 1));
  }
  return result;
}

/** Whether it kept a resource away from the Primary, rather than with it. */
function isWithSecondary(colocation: Element): boolean {
  const sets = descendants(colocation, "resource_set").map(({ attributes }) => attributes.role);
  const { "rsc-role": own, "with-rsc-role": other } = colocation.attributes;
  return [own, other, ...sets].some((role) => /^(slave|unpromoted|stopped)$/i.test(role ?? ""));
}

function isVolume({ element }: Unit): boolean {
  return descendants(element, "primitive").some(({ attributes }) => attributes.type === "drbd");
}

/** Ids that a constraint names: in attributes, or in sets. */
function membersOf(constraint: Element, names: readonly string[]): string[] {
  const plain = names.flatMap((name) => constraint.attributes[name] ?? []);
  return [
    ...plain,
    ...descendants(constraint, "resource_ref").map(({ attributes }) => attributes.id!),
  ];
}

function scoreOf({ attributes: { score = "INFINITY" } }: Element): number {
  if (/^[+-]?INFINITY$/i.test(score)) return score.startsWith("-") ? -INFINITY : INFINITY;
  return Number(score);
}

function groupOf(
  units: readonly Unit[],
  constraints: readonly Element[],
  defaults: Readonly<Record<string, string>>,
  draft: Draft,
): GroupDraft {
  const resources: ResourceDraft[] = [];
  for (const { element } of units) {
    for (const primitive of primitivesOf(element)) {
      if (!isPing(primitive)) resources.push(...readPrimitive(primitive, resources, draft));
    }
    for (const each of [element, ...descendants(element, "primitive")]) {
      const role = metaOf(each).flatMap(settingsOf).findLast(([name]) => name === "target-role");
      if (!/^stopped$/i.test(role?.[1] ?? "")) continue;
      draft.open.push(
        `${each.attributes.id} was stopped, but bascule would start it: remove it ` +
          "if it must stay stopped",
      );
    }
  }
  const named = units.find(({ element }) => element.name === "group") ??
    units.find((unit) => !isVolume(unit)) ?? units[0]!;
  const wanted = constraints.filter((each) =>
    isPreference(each) && scoreOf(each) > 0 && isAbout(each, units)
  ).toSorted((a, b) => scoreOf(b) - scoreOf(a));
  const best = wanted[0] === undefined ? 0 : scoreOf(wanted[0]);
  const meta = { ...defaults, ...pairs({ ...named.element, children: metaOf(named.element) }) };
  const stickiness = scoreOf({
    name: "",
    attributes: { score: meta["resource-stickiness"] ?? "0" },
    children: [],
  });
  const forget = milliseconds(meta["failure-timeout"] ?? "");
  return {
    name: draft.groupName(named.id),
    prefer: [...new Set(wanted.map(({ attributes }) => draft.spellingOf(attributes.node!)))],
    // Each member of a group adds its own.
    failback: tomlText(
      best > stickiness * primitivesOf(named.element).length ? "now" : "never",
    ),
    ...(forget ? { failureTimeout: tomlText(formatDuration(forget)) } : {}),
    resources,
    notes: units.flatMap(({ element }) => metaNotes(element)),
  };
}

/** Meta attributes and operations of a resource and of those within it, as far as they are not taken over. */
function metaNotes(element: Element): string[] {
  const own = metaOf(element).flatMap(settingsOf).filter(([name, value]) =>
    !TAKEN_META.test(name) && `${name}=${value}` !== "target-role=Started"
  );
  const { id, "on-fail": then = "restart" } = element.attributes;
  return [
    ...(element.name !== "op" || then === "restart" ? [] : [`${id}, on-fail=${then}: ${ON_FAIL}`]),
    ...own.map(([name, value]) =>
      `${element.attributes.id}, ${name}=${value}: ${META[name] ?? "has no equivalent in bascule"}`
    ),
    ...element.children.flatMap(metaNotes),
  ];
}

function metaOf(element: Element): Element[] {
  return element.children.filter(({ name }) => name === "meta_attributes");
}

function isPreference({ name, attributes }: Element): boolean {
  return name === "rsc_location" && attributes.node !== undefined;
}

function isAbout(location: Element, units: readonly Unit[]): boolean {
  return membersOf(location, ["rsc"]).some((id) => units.some(({ ids }) => ids.has(id)));
}

/** Whether it keeps a resource off a node for good; what a move leaves behind does not. */
function isBan(constraint: Element): boolean {
  return isPreference(constraint) && scoreOf(constraint) <= -INFINITY &&
    !/^cli-ban/.test(constraint.attributes.id ?? "");
}

/** Whether nothing keeps the group off the node: it is no witness, and has replicas of all volumes. */
function mayRun({ resources }: GroupDraft, node: string, { nodes, volumes }: Draft): boolean {
  return nodes.get(node)?.witness === false && volumes
    .filter(({ name }) => resources.some(({ toml }) => toml === tomlText(`volume:${name}`)))
    .every(({ replicas }) => replicas.some((each) => each.node === node));
}

/** What a constraint asked for that groups do not do by themselves. */
function whyNotTaken(constraint: Element, parts: readonly Unit[][]): string | undefined {
  const { name, attributes } = constraint;
  const ids = membersOf(constraint, ["rsc", "with-rsc", "first", "then"]);
  const units = parts.flat();
  const touched = parts.filter((part) => part.some((unit) => ids.some((id) => unit.ids.has(id))));
  // Of a resource that has a note of its own.
  if (touched.length === 0) return undefined;
  if (name === "rsc_order") {
    return touched.length === 1
      ? undefined
      : `add after = […] to the later group, listing the group of ${ids[0]}`;
  }
  if (name === "rsc_colocation") {
    const absent = ids.filter((id) => !units.some((unit) => unit.ids.has(id)));
    if (absent.length > 0) return `${absent.join(", ")} is not in any group`;
    if (isWithSecondary(constraint)) {
      return "a group runs where its volumes are Primary; colocation with a Secondary is not " +
        "supported";
    }
    const score = scoreOf(constraint);
    if (score >= INFINITY) return undefined;
    return score < 0
      ? "add never_with = […] to the less important group, or list different nodes in each " +
        "group's prefer"
      : "optional colocation is not supported; give the groups the same prefer list";
  }
  if (name !== "rsc_location") return "has no equivalent in bascule";
  if (isPreference(constraint) && scoreOf(constraint) > 0) return undefined;
  const rule = descendants(constraint, "expression").map((each) => each.attributes.attribute)
    .join();
  if (/ping/.test(rule)) return undefined;
  if (attributes.node !== undefined && /^cli-ban/.test(attributes.id ?? "")) {
    return "this constraint is left over from a move and is not needed";
  }
  return `any node with replicas of the group's volumes can run the group; "bascule standby ` +
    'NODE" keeps all groups off a node';
}
