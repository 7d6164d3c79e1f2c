/** Parses the constraints in the output of `pcs config`, whose layout changed in pcs 0.11.6. */

import type { Item } from "../tree/item.ts";
import { addAttribute, addElement, addExpression, splitPair, wordsOf } from "./cib.ts";
import { addRest, addUnknownLine, labelOf, type Line, readSettings } from "./pcs_lines.ts";

const RESOURCE = String.raw`(?:(\w+) )?(?:resource '([^']+)'|([^\s']+))`;
const RELATION = new RegExp(`^${RESOURCE} (then|with) ${RESOURCE}$`);
const LOCATION =
  /^(?:(\w+) )?resource( pattern)? '(.+?)'(?: (prefers|avoids) node '([^']+)' with score (\S+))?$/;
/** `(score:50)`, `(resource-discovery=never)`, `(Options: a=b)` or a bare `(Mandatory)`. */
const OPTION = / \((?:Options: ([^()]*)|([\w-]+)[:=] ?([^\s()]*)|([\w+-]+))\)/g;

/** Reads the lines below a heading such as `Location Constraints`. */
export function readConstraints(heading: string, lines: readonly Line[], parent: Item): void {
  const name = `rsc_${/^(Location|Order|Colocation)/.exec(heading)![0].toLowerCase()}`;
  for (const line of lines) {
    const [label, rest] = labelOf(line);
    if (label === "Resource Sets") {
      for (const each of line.lines) readOldSets(each, name, parent);
    } else if (label === "Set Constraint") {
      readDetails(line.lines, addElement(parent, name, rest, line.place));
    } else if (name !== "rsc_location") readRelation(line, name, parent);
    else if (/^Resource( pattern)?$/.test(label)) readOldLocations(line, parent);
    else readLocation(line, parent);
  }
}

/** Appends a constraint with the options in parentheses on its line, and those below the line. */
function addConstraint(line: Line, name: string, parent: Item, id = idOf(line)): Item {
  const element = addElement(parent, name, id, line.place);
  for (const [, list, key, value, bare] of line.text.matchAll(OPTION)) {
    if (list !== undefined) readAttributes(list, line, element);
    else if (bare === "non-symmetrical") addAttribute(element, "symmetrical", "false");
    else if (key === undefined) {
      addAttribute(element, /^[A-Z][a-z]/.test(bare!) ? "kind" : "score", bare);
    } else if (key !== "id" && value !== "") addAttribute(element, key, value);
  }
  readDetails(line.lines, element);
  return element;
}

/** "pcs constraint" prints no IDs, so the text identifies the constraint in reports. */
function idOf(line: Line): string {
  return /\(id: ?([^\s()]+)\)$/.exec(line.text)?.[1] ?? plain(line.text);
}

function plain(text: string): string {
  return text.replace(OPTION, "").trim();
}

function readAttributes(text: string, { place }: Line, element: Item): void {
  readSettings(text, place, element, (key, value) => addAttribute(element, key, value, place));
}

function readDetails(lines: readonly Line[], element: Item): void {
  for (const line of lines) {
    const [label, rest] = labelOf(line);
    if (label === "Rules") readDetails(line.lines, element);
    else if (/^Rule( \(.*\))?$/.test(label)) readRule(line, element);
    else if (label === "Resource Set") {
      readDetails(line.lines, addElement(element, "resource_set", undefined, line.place));
    } else if (label === "Resources") {
      for (const id of rest.split(", ")) {
        addElement(element, "resource_ref", id.replaceAll("'", ""), line.place);
      }
      addRest(element, line);
    } else if (/^\S+=/.test(line.text)) {
      readAttributes(line.text, line, element);
      addRest(element, line);
    } else addUnknownLine(element, line);
  }
}

/** Reads `Rule: score=…` and the expressions below it. */
export function readRule(line: Line, parent: Item): void {
  const rule = addElement(parent, "rule", undefined, line.place);
  readAttributes(labelOf(line)[1], line, rule);
  for (const each of line.lines) {
    const [label, rest] = labelOf(each);
    if (label === "Rule") readRule(each, rule);
    else if (label !== "Expression") addUnknownLine(rule, each);
    else {
      addExpression(rule, wordsOf(plain(` ${rest}`)), each.place);
      addRest(rule, each);
    }
  }
}

/** `start A then start B`, or `A with B`. */
function readRelation(line: Line, name: string, parent: Item): void {
  const match = RELATION.exec(plain(line.text));
  const isOrder = name === "rsc_order";
  if (match === null || isOrder !== (match[4] === "then")) {
    addUnknownLine(parent, line);
    return;
  }
  const element = addConstraint(line, name, parent);
  for (const [index, key] of (isOrder ? ["first", "then"] : ["rsc", "with-rsc"]).entries()) {
    const [detail, quoted, bare] = match.slice(1 + 4 * index);
    addAttribute(element, key, quoted ?? bare);
    addAttribute(element, `${key}-${isOrder ? "action" : "role"}`, detail);
  }
}

/** `resource 'A' prefers node 'B' with score 50`, or `resource 'A'` with rules below it. */
function readLocation(line: Line, parent: Item): void {
  const [, role, pattern, id, verb, node, score] = LOCATION.exec(plain(line.text)) ?? [];
  if (id === undefined) {
    addUnknownLine(parent, line);
    return;
  }
  const element = addConstraint(line, "rsc_location", parent);
  addAttribute(element, pattern === undefined ? "rsc" : "rsc-pattern", id);
  addAttribute(element, "role", role);
  addAttribute(element, "node", node);
  addAttribute(element, "score", verb === "avoids" ? `-${score}` : score);
}

/** `Resource: A`, with `Enabled on:`, `Disabled on:` and `Constraint:` below it. */
function readOldLocations(heading: Line, parent: Item): void {
  const [kind, id] = labelOf(heading);
  const add = (line: Line, name?: string) => {
    const element = addConstraint(line, "rsc_location", parent, name);
    addAttribute(element, kind === "Resource" ? "rsc" : "rsc-pattern", id);
    return element;
  };
  const read = (line: Line): void => {
    const [label, rest] = labelOf(line);
    if (label === "Constraint") add(line, plain(` ${rest}`));
    else if (!/^(Enabled on|Disabled on|Node)$/.test(label)) addUnknownLine(parent, line);
    else if (rest === "") line.lines.forEach(read);
    else addAttribute(add(line), "node", plain(rest));
  };
  heading.lines.forEach(read);
}

/** `set A B sequential=false set C setoptions score=INFINITY`. */
function readOldSets(line: Line, name: string, parent: Item): void {
  if (!line.text.startsWith("set ")) {
    addUnknownLine(parent, line);
    return;
  }
  const element = addElement(parent, name, idOf(line), line.place);
  let current = element;
  for (const word of wordsOf(plain(line.text))) {
    const pair = splitPair(word);
    if (word === "set") current = addElement(element, "resource_set", undefined, line.place);
    else if (word === "setoptions") current = element;
    else if (pair !== undefined) addAttribute(current, ...pair);
    else addElement(current, "resource_ref", word, line.place);
  }
  addRest(element, line);
}
