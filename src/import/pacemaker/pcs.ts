/** Parses the output of `pcs config`, in the layouts of pcs 0.9 to 0.12, into the tree of a CIB. */

import { readPcsTopology } from "./topology_text.ts";
import { type Item, rootOf, type SourceFile } from "../tree/item.ts";
import { addAttribute, addElement, addOperationSetting, addPair, wordsOf } from "./cib.ts";
import { readConstraints, readRule } from "./pcs_constraints.ts";
import { addRest, addUnknownLine, labelOf, type Line, linesOf, readSettings } from "./pcs_lines.ts";

const SETS = new Map([
  ["Attributes", "instance_attributes"],
  ["Meta Attrs", "meta_attributes"],
  ["Meta Attributes", "meta_attributes"],
  ["Utilization", "utilization"],
]);

/** The sections that are reported as a whole, by the names that the CIB has for them. */
const REPORTED = new Map([
  ["Alerts", "alerts"],
  ["Tags", "tags"],
  ["Ticket Constraints", "rsc_ticket"],
  ["Ticket Set Constraints", "rsc_ticket"],
]);

/** Parses the file. */
export function readPcs(file: SourceFile): Item {
  const root = rootOf(file);
  const lines = linesOf(file);
  // "pcs resource config" prints the resources without a heading.
  const loose = addElement(root, "resources", undefined, root.place);
  for (const line of lines) {
    const [label, rest] = labelOf(line);
    const section = (name: string) => addElement(root, name, undefined, line.place);
    const body = line.lines.flatMap((each) =>
      /^No \w+ (set|defined)$/.test(each.text) ? each.lines : [each]
    );
    if (label === "Cluster Name") {
      const set = addElement(section("crm_config"), "cluster_property_set", undefined, line.place);
      addPair(set, "cluster-name", rest, line.place);
      addRest(set, line);
    } else if (/^(Corosync|Pacemaker) Nodes$/.test(label)) {
      readNodes(body, section("nodes"));
    } else if (label === "Resources" || label === "Stonith Devices") {
      const resources = section("resources");
      for (const each of body) readResource(each, resources);
    } else if (/^(Location|Order(ing)?|Colocation)( Set)? Constraints$/.test(label)) {
      readConstraints(label, body, section("constraints"));
    } else if (/^(Resources|Operations) Defaults$/.test(label)) {
      readOptions(
        body,
        section(label[0] === "R" ? "rsc_defaults" : "op_defaults"),
        "meta_attributes",
      );
    } else if (label === "Cluster Properties") {
      readOptions(body, section("crm_config"), "cluster_property_set");
    } else if (label === "Fencing Levels") {
      readPcsTopology(body, section("fencing-topology"));
    } else if (REPORTED.has(label)) {
      const reported = body.length > 0 ? section(REPORTED.get(label)!) : root;
      for (const each of body) addUnknownLine(reported, each);
    } else if (label === "Quorum") {
      const settings = body.flatMap((each) => each.text === "Options:" ? each.lines : [each]);
      for (const each of settings) {
        addUnknownLine(root, each).lose("quorum settings are imported only from corosync.conf");
      }
    } else readResource(line, loose);
  }
  return root;
}

/** pcs prints all names on one line. */
function readNodes([first, ...others]: readonly Line[], nodes: Item): void {
  if (first === undefined) return;
  for (const name of wordsOf(first.text)) {
    addAttribute(addElement(nodes, "node", undefined, first.place), "uname", name);
  }
  for (const line of [...first.lines, ...others]) addUnknownLine(nodes, line);
}

/** Reads `name: value` or `name=value` lines, which may be grouped into named sets. */
function readOptions(lines: readonly Line[], parent: Item, kind: string): void {
  const plain = addElement(parent, kind, undefined, parent.place);
  for (const line of lines) {
    const [label, rest] = labelOf(line);
    if (SETS.has(label)) readSet(line, parent);
    else if (/^[\w-]+$/.test(label)) addRest(addPair(plain, label, rest, line.place), line);
    else readPairs(line.text, line, plain);
  }
}

/** Old versions print the pairs after the label. New ones print an ID, and the pairs below. */
function readSet(line: Line, owner: Item): void {
  const [label, rest] = labelOf(line);
  const set = addElement(owner, SETS.get(label)!, undefined, line.place);
  const [id = "", score] = /^[^\s=]+(?: score=(\S+))?$/.exec(rest) ?? [];
  addAttribute(set, "score", score);
  readPairs(rest.slice(id.length), line, set);
}

function readPairs(text: string, { place, lines }: Line, set: Item): void {
  // Old versions do not quote a parameter that contains spaces.
  const quoted = set.name !== "instance_attributes" || /["']/.test(text)
    ? text
    : text.split(/ (?=[\w-]+=)/)
      .map((part) => part.replace(/=(.* .*)$/, '="$1"')).join(" ");
  readSettings(quoted, place, set, (name, value) => addPair(set, name, value, place));
  for (const line of lines) {
    if (line.text.startsWith("Rule")) readRule(line, set);
    else readPairs(line.text, line, set);
  }
}

function readResource(line: Line, parent: Item): void {
  const [label, rest] = labelOf(line);
  const [, id, agent = ""] = /^(\S+)(?: \((.*)\))?$/.exec(rest) ?? [];
  if (!/^(Resource|Group|Clone|Master|Bundle)$/.test(label) || id === undefined) {
    addUnknownLine(parent, line);
    return;
  }
  const name = label === "Resource" ? "primitive" : label.toLowerCase();
  const element = addElement(parent, name, id, line.place);
  readAttributes(agent, line, element);
  for (const each of line.lines) {
    const [label, rest] = labelOf(each);
    const inner = (name: string) => addElement(element, name, undefined, each.place);
    if (SETS.has(label)) readSet(each, element);
    else if (label === "Operations") readOperations(each, inner("operations"));
    else if (/^(Podman|Docker|Rkt|Network)$/.test(label)) {
      const part = inner(label.toLowerCase());
      readAttributes(rest, each, part);
      addRest(part, each);
    } else if (/^(Storage|Port) Mapping$/.test(label)) {
      addRest(inner(label[0] === "S" ? "storage" : "network"), each);
    } else if (label === "Description") {
      addAttribute(element, "description", rest, each.place);
      addRest(element, each);
    } else readResource(each, element);
  }
}

function readAttributes(text: string, { place }: Line, element: Item): void {
  readSettings(text, place, element, (name, value) => addAttribute(element, name, value, place));
}

/** Either `monitor interval=10s (ID)`, or `monitor: ID` with the settings below it. */
function readOperations(heading: Line, operations: Item): void {
  const [, first] = labelOf(heading);
  const settings = heading.lines.filter(({ text }) => first !== "" && /^\S+=/.test(text));
  const lines = [
    ...first === "" ? [] : [{ text: first, place: heading.place, lines: settings }],
    ...heading.lines.filter((line) => !settings.includes(line)),
  ];
  for (const line of lines) {
    const [, name, rest = ""] = /^([\w-]+)(?:: \S+$| (\S+=.*)$)/.exec(line.text) ?? [];
    if (name === undefined) {
      addUnknownLine(operations, line);
      continue;
    }
    const op = addElement(operations, "op", name, line.place);
    addAttribute(op, "name", name);
    const read = (text: string, { place, lines }: Line): void => {
      readSettings(text, place, op, (key, value) => addOperationSetting(op, key, value, place));
      for (const each of lines) read(each.text, each);
    };
    read(rest, line);
  }
}
