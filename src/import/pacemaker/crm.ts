/** Parses the output of `crm configure show` into the tree of a CIB. */

import { readCrmTopology } from "./topology_text.ts";
import { type Item, type Place, refuse, rootOf, type SourceFile } from "../tree/item.ts";
import {
  addAttribute,
  addElement,
  addExpression,
  addOperationSetting,
  addPair,
  addUnknown,
  splitPair,
  wordsOf,
} from "./cib.ts";
import { readXml } from "./xml.ts";

/** The words of one statement that have not been parsed yet. */
class Words {
  #next = 0;

  constructor(readonly all: readonly { readonly text: string; readonly place: Place }[]) {}

  /** The next word, or an empty string at the end. */
  get word(): string {
    return this.all[this.#next]?.text ?? "";
  }

  get place(): Place {
    return (this.all[this.#next] ?? this.all.at(-1)!).place;
  }

  get isDone(): boolean {
    return this.#next >= this.all.length;
  }

  shift(): string {
    return this.all[this.#next++]?.text ?? "";
  }

  /** Removes the next word if it matches, and returns the first group or the whole word. */
  shiftIf(pattern: RegExp): string | undefined {
    const match = this.isDone ? null : pattern.exec(this.word);
    if (match !== null) this.#next++;
    return match?.[1] ?? match?.[0];
  }

  /** Removes the words before the first one that matches. */
  until(pattern: RegExp): string[] {
    const words: string[] = [];
    while (!this.isDone && !pattern.test(this.word)) words.push(this.shift());
    return words;
  }

  /** Passes each of the following `name=value` words to `add`. */
  pairs(add: (name: string, value: string, place: Place) => void): void {
    for (let pair; (pair = splitPair(this.word)) !== undefined; this.shift()) {
      if (pair[0] !== "$id") add(pair[0].replace(/^\$/, ""), pair[1], this.place);
    }
  }

  /** Adds the following `name=value` words to an element as its attributes. */
  attributes(element: Item): void {
    this.pairs((name, value, place) => addAttribute(element, name, value, place));
  }
}

const SETS = new Map([
  ["params", "instance_attributes"],
  ["attributes", "instance_attributes"],
  ["op_params", "instance_attributes"],
  ["meta", "meta_attributes"],
  ["op_meta", "meta_attributes"],
  ["utilization", "utilization"],
]);
const CLAUSE = /^(params|attributes|meta|utilization|op|op_params|op_meta|operations)$|=/;
const END = /(?!)/;

/** Parses the file. */
export function readCrm(file: SourceFile): Item {
  const root = rootOf(file);
  const section = (name: string) => addElement(root, name, undefined, root.place);
  const [config, nodes, resources, constraints] = [
    "crm_config",
    "nodes",
    "resources",
    "constraints",
  ].map(section) as [Item, Item, Item, Item];
  const members = new Map<Item, readonly string[]>();
  for (const words of statementsOf(file)) {
    if (!(words instanceof Words)) {
      const isConstraint = /^rsc_(location|colocation|order|ticket)$/.test(words.name);
      const isResource = /^(primitive|template|group|clone|master|bundle)$/.test(words.name);
      const others = new Map([["node", nodes], ["cluster_property_set", config]]);
      (isConstraint ? constraints : isResource ? resources : others.get(words.name) ?? root).add(
        words,
      );
      continue;
    }
    const { place } = words;
    words.shiftIf(/^crm$/);
    words.shiftIf(/^configure$/);
    const keyword = words.shift();
    let element = root;
    if (keyword === "node") element = readNode(words, nodes);
    else if (keyword === "primitive" || keyword === "rsc_template") {
      element = addElement(resources, keyword.replace("rsc_", ""), words.shift(), place);
      readAgent(words.shift(), element);
      readClauses(words, element);
    } else if (/^(group|clone|ms|master)$/.test(keyword)) {
      element = addElement(resources, keyword === "ms" ? "master" : keyword, words.shift(), place);
      members.set(element, words.until(CLAUSE));
      readClauses(words, element);
    } else if (/^(location|col+ocation|order)$/.test(keyword)) {
      const name = `rsc_${keyword.replace("ll", "l")}`;
      element = addElement(constraints, name, words.shift(), place);
      (keyword === "location" ? readLocation : readRelation)(words, element);
    } else if (/^fencing[-_]topology$/.test(keyword)) {
      readCrmTopology(words.until(END), addElement(root, "fencing-topology", undefined, place));
    } else if (keyword === "property") {
      readSet(words, element = addElement(config, "cluster_property_set", undefined, place));
    } else if (keyword === "rsc_defaults" || keyword === "op_defaults") {
      element = addElement(
        addElement(root, keyword, undefined, place),
        "meta_attributes",
        undefined,
        place,
      );
      readSet(words, element);
    } else if (/^[\w-]+:?$/.test(keyword)) {
      const unknown = addUnknown(root, [keyword, ...words.until(END)], place);
      if (keyword === "commit") unknown.dismiss("it is a command of the crm shell");
    } else refuse(place, 'this line is not a statement of "crm configure show"');
    if (element !== root) refuseLooseEquals(words);
    const rest = words.place;
    if (!words.isDone) addUnknown(element, words.until(END), rest);
  }
  nest(resources, members);
  return root;
}

/** The crm shell rejects `name = value` too, so no cluster has had such a setting. */
function refuseLooseEquals({ all }: Words): void {
  const loose = all.find(({ text }) => text.startsWith("="));
  if (loose === undefined) return;
  refuse(loose.place, 'remove the spaces around "=", because the crm shell requires name=value');
}

/** The shell prints an element as XML if its own syntax cannot express the element. */
function statementsOf({ name: file, text }: SourceFile): (Words | Item)[] {
  const statements: { line: string; place: Place }[][] = [];
  let isContinued = false;
  for (const [index, raw] of text.split("\n").entries()) {
    // The shell colours its warnings even if the output is a file.
    const line = raw.replace(/\p{Cc}\[[\d;]*m/gu, "").trim();
    if (!isContinued && /^(#|$)/.test(line)) continue;
    if (!isContinued) statements.push([]);
    isContinued = line.endsWith("\\");
    statements.at(-1)!.push({ line: line.replace(/\\$/, ""), place: { file, line: index + 1 } });
  }
  return statements.flatMap((lines): (Words | Item)[] => {
    if (lines[0]!.line.startsWith("xml ")) {
      const xml = lines.map(({ line }) => line).join("\n").slice("xml ".length);
      return readXml({ name: file, text: xml }, lines[0]!.place.line).children;
    }
    const words = lines.flatMap(({ line, place }) => {
      if (/["']/.test(line.replace(/"(?:[^"\\]|\\.)*"|'[^']*'/g, ""))) {
        refuse(place, "this quotation mark is never closed");
      }
      return wordsOf(line).map((text) => ({ text, place }));
    });
    return words.length === 0 ? [] : [new Words(words)];
  });
}

/** The shell lists the members of groups and clones by name, whereas the CIB nests them. */
function nest(resources: Item, members: ReadonlyMap<Item, readonly string[]>): void {
  const free = new Map(resources.children.map((element) => [element.value, element]));
  for (const [parent, ids] of members) {
    for (const id of ids) {
      const member = free.get(id);
      const fits = member?.name === "primitive" ||
        member?.name === "group" && parent.name !== "group";
      if (!fits) parent.refuse(`${id} is not defined, or it cannot be a member of ${parent.value}`);
      free.delete(id);
      parent.add(member!);
    }
  }
  const top = resources.children.splice(0).filter(({ parent }) => parent === resources);
  for (const element of top) resources.add(element);
}

/** `node [$id=ID | ID:] NAME[:TYPE] …`. */
function readNode(words: Words, nodes: Item): Item {
  const id = words.shiftIf(/^\$id=(.*)$/) ?? words.shiftIf(/^(.*):$/);
  const node = addElement(nodes, "node", id, words.place);
  const [name, type] = words.shift().split(":");
  addAttribute(node, "uname", name);
  addAttribute(node, "type", type);
  readClauses(words, node);
  return node;
}

/** `[CLASS:[PROVIDER:]]TYPE` or `@TEMPLATE`. */
function readAgent(agent: string, element: Item): void {
  if (agent.startsWith("@")) return addAttribute(element, "template", agent.slice(1));
  const [first = "", ...rest] = agent.split(/:+/);
  const kind = rest.length === 0 ? "ocf" : first;
  addAttribute(element, "class", kind);
  if (kind === "ocf") {
    addAttribute(element, "provider", rest.length > 1 ? rest.shift() : "heartbeat");
  }
  addAttribute(element, "type", rest.join(":") || first);
}

function readClauses(words: Words, element: Item): void {
  const description = words.shiftIf(/^description=(.*)$/);
  addAttribute(element, "description", description);
  let op: Item | undefined;
  while (!words.isDone) {
    const { place, word } = words;
    const set = SETS.get(word);
    if (splitPair(word) !== undefined) {
      // The keyword "params" is optional.
      readSet(words, addElement(element, "instance_attributes", undefined, place));
    } else if (set !== undefined) {
      const owner = words.shift().startsWith("op_") ? op ?? element : element;
      readSet(words, addElement(owner, set, undefined, place));
    } else if (words.shiftIf(/^operations$/)) {
      words.attributes(addElement(element, "operations", undefined, place));
    } else if (words.shiftIf(/^op$/)) {
      const operations = addElement(element, "operations", undefined, place);
      const own = op = addElement(operations, "op", words.word, place);
      addAttribute(own, "name", words.shift());
      words.pairs((name, value, at) => addOperationSetting(own, name, value, at));
    } else addUnknown(element, [words.shift(), ...words.until(CLAUSE)], place);
  }
}

/** `[ID:] [SCORE:] [rule …] name=value …`. */
function readSet(words: Words, set: Item): void {
  words.shiftIf(/^\$id=|^(?!inf:)[A-Za-z][\w.-]*:$/);
  addAttribute(set, "score", words.shiftIf(/^([+-]?(?:\d+|inf)):$/));
  while (words.word === "rule") readRule(words, set);
  words.pairs((name, value, place) => addPair(set, name, value, place));
}

/** `rule [$role=ROLE] [SCORE:] EXPRESSION [and|or EXPRESSION] …`. */
function readRule(words: Words, parent: Item): void {
  const rule = addElement(parent, "rule", undefined, words.place);
  words.shift();
  words.attributes(rule);
  const score = words.shiftIf(/^(.+):$/) ?? "inf";
  addAttribute(rule, /^[+-]?(\d+|inf(inity)?)$/i.test(score) ? "score" : "score-attribute", score);
  for (let isFirst = true;; isFirst = false) {
    const { place } = words;
    addExpression(rule, words.until(/^(and|or|rule)$|=/), place);
    const operator = words.shiftIf(/^(and|or)$/);
    if (operator === undefined) return;
    if (isFirst) addAttribute(rule, "boolean-op", operator);
  }
}

/** `location ID RESOURCES [role=ROLE] (SCORE: NODE | rule …)`. */
function readLocation(words: Words, element: Item): void {
  if (words.shiftIf(/^\{$/)) {
    readSets(words.until(/^\}$/), element, "role");
    words.shift();
  } else {
    const pattern = words.shiftIf(/^\/(.*)\/$/);
    addAttribute(element, pattern === undefined ? "rsc" : "rsc-pattern", pattern ?? words.shift());
  }
  words.attributes(element);
  while (words.word === "rule") readRule(words, element);
  const score = words.shiftIf(/^(.+):$/);
  addAttribute(element, "score", score);
  if (score !== undefined) addAttribute(element, "node", words.shift());
  words.attributes(element);
}

/** `colocation ID SCORE: A[:ROLE] B[:ROLE] …` and `order ID [KIND:] A[:ACTION] B[:ACTION] …`. */
function readRelation(words: Words, element: Item): void {
  const isOrder = element.name === "rsc_order";
  const strength = words.shiftIf(/^(.*):$/) ?? "";
  const isKind = isOrder && /^(mandatory|optional|serialize)$/i.test(strength);
  const score = strength.replace(/^mandatory$/i, "inf").replace(/^advisory$/i, "0");
  if (strength !== "") addAttribute(element, isKind ? "kind" : "score", isKind ? strength : score);
  const parts = words.until(/^(symmetrical|node-attribute|influence)=/)
    .flatMap((word) => word.split(/([()[\]])/)).filter((word) => word !== "");
  const suffix = isOrder ? "action" : "role";
  if (parts.length !== 2) readSets(parts, element, suffix);
  else {
    for (const [index, key] of (isOrder ? ["first", "then"] : ["rsc", "with-rsc"]).entries()) {
      const [id, detail] = parts[index]!.split(":");
      addAttribute(element, key, id);
      addAttribute(element, `${key}-${suffix}`, detail);
    }
  }
  words.attributes(element);
}

/** Brackets enclose a set that is not sequential. A new role or action also begins a new set. */
function readSets(parts: readonly string[], element: Item, suffix: "action" | "role"): void {
  let set: Item | undefined;
  let [bracket, detail] = ["", undefined as string | undefined];
  for (const part of parts) {
    const pair = splitPair(part);
    if (/^[()[\]]$/.test(part)) [set, bracket] = [undefined, /[([]/.test(part) ? part : ""];
    else if (pair !== undefined) {
      const implied = set?.children.findIndex(({ name }) => name === pair[0]) ?? -1;
      if (implied >= 0) set!.children.splice(implied, 1);
      addAttribute(set ?? element, ...pair);
    } else {
      const [id, own] = part.split(":");
      if (set === undefined || own !== detail) {
        set = addElement(element, "resource_set", undefined, element.place);
        addAttribute(set, suffix, detail = own);
        if (bracket !== "") addAttribute(set, "sequential", "false");
        if (bracket === "[") addAttribute(set, "require-all", "false");
      }
      addElement(set, "resource_ref", id, element.place);
    }
  }
}
