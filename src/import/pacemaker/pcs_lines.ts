/** Splits the output of `pcs config` into a tree of lines according to their indentation. */

import { type Item, MAX_DEPTH, type Place, refuseDepth, type SourceFile } from "../tree/item.ts";
import { addUnknown, splitPair, wordsOf } from "./cib.ts";

/** A line and the lines that are indented below it. */
export interface Line {
  /** The text without indentation. */
  readonly text: string;
  readonly place: Place;
  readonly lines: Line[];
}

/** The lines that are not indented. */
export function linesOf({ name: file, text }: SourceFile): readonly Line[] {
  const top: Line[] = [];
  const open = [{ indent: -1, lines: top }];
  for (const [index, raw] of text.split("\n").entries()) {
    const indent = raw.search(/\S/);
    if (indent < 0 || raw[indent] === "#") continue;
    const line = { text: raw.trim(), place: { file, line: index + 1 }, lines: [] };
    while (open.at(-1)!.indent >= indent) open.pop();
    if (open.length > MAX_DEPTH) refuseDepth(line.place);
    open.at(-1)!.lines.push(line);
    open.push({ indent, lines: line.lines });
  }
  return top;
}

/** The labels that stand alone on their line, and those that can be followed by one ID. */
const HEADING =
  /(Nodes|Constraints|Defaults|Sets|Devices|Levels|^Alerts|^Tags|^Quorum|^Rules|^Resources)$/;
const WITH_ID = /^(Set Constraint|Resource Set|Cluster Properties)$/;

/** The text before the colon, and the rest. A heading with extra words has no label. */
export function labelOf({ text }: Line): readonly [string, string] {
  const colon = text.indexOf(":");
  const [label, rest] = [text.slice(0, colon), text.slice(colon + 1).trim()];
  // In a resource set, "Resources" is followed by quoted IDs.
  const isExtra = HEADING.test(label) ? /^[^']/.test(rest) : WITH_ID.test(label) && /\s/.test(rest);
  return colon < 0 || isExtra ? ["", text] : [label, rest];
}

/** Reports a line that is not understood, together with the lines below it. */
export function addUnknownLine(parent: Item, line: Line): Item {
  const item = addUnknown(parent, wordsOf(line.text), line.place);
  for (const each of line.lines) addUnknownLine(item, each);
  return item;
}

/** Reports the lines below a line that should have none. */
export function addRest(parent: Item, { lines }: Line): void {
  for (const line of lines) addUnknownLine(parent, line);
}

/** Receives one `name=value` setting. */
export type AddSetting = (name: string, value: string, place: Place) => void;

/** Reads words that are all `name=value`, apart from IDs in parentheses. Others are reported. */
export function readSettings(text: string, place: Place, parent: Item, add: AddSetting): void {
  const words = wordsOf(text.replace(/\(id: ?[^\s()]*\)|\([^\s()=]+\)$/g, ""));
  const unknown = words.filter((word) => {
    const pair = splitPair(word);
    if (pair !== undefined) add(...pair, place);
    return pair === undefined;
  });
  if (unknown.length > 0) addUnknown(parent, unknown, place);
}
