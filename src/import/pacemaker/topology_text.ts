/** Parses the fencing topology of both text forms into the `fencing-level` elements of a CIB. */

import { addAttribute, addElement } from "./cib.ts";
import { addRest, addUnknownLine, type Line } from "./pcs_lines.ts";
import type { Item, Place } from "../tree/item.ts";

/** The attribute that selects the nodes of a level, and its value. */
type Target = readonly [string, string];

function addLevel(topology: Item, target: Target, index: string, devices: string, at: Place): Item {
  const level = addElement(topology, "fencing-level", undefined, at);
  addAttribute(level, ...target);
  addAttribute(level, "index", index);
  addAttribute(level, "devices", devices);
  return level;
}

/** `[NODE: | pattern:PATTERN | attr:NAME=VALUE] DEVICE[,DEVICE] …`, with one word for each level. */
export function readCrmTopology(words: readonly string[], topology: Item): void {
  let [target, index]: [Target, number] = [["target-pattern", "."], 0];
  for (const word of words) {
    const [, kind, value] = /^(pattern|attr):(.+)$/.exec(word) ?? [];
    if (value !== undefined) {
      [target, index] = [[kind === "attr" ? "target-attribute" : "target-pattern", value], 0];
    } else if (word.endsWith(":")) [target, index] = [["target", word.slice(0, -1)], 0];
    else addLevel(topology, target, String(++index), word, topology.place);
  }
}

/** `Target: NODE`, and below it `Level 1 - A,B` or, since pcs 0.11, `Level 1: A B`. */
export function readPcsTopology(lines: readonly Line[], topology: Item): void {
  for (const line of lines) {
    const [, kind = "node", value] = /^(?:Node|Target(?: \((\w+)\))?): (\S+)$/.exec(line.text) ??
      [];
    if (value === undefined || line.lines.length === 0) {
      addUnknownLine(topology, line);
      continue;
    }
    const name = kind === "regexp"
      ? "target-pattern"
      : kind === "node" && !value.includes("=")
      ? "target"
      : "target-attribute";
    for (const each of line.lines) {
      const [, index, devices] = /^Level (\d+)(?::| -) (.+)$/.exec(each.text) ?? [];
      if (index === undefined) addUnknownLine(topology, each);
      else addRest(addLevel(topology, [name, value], index, devices!, each.place), each);
    }
  }
}
