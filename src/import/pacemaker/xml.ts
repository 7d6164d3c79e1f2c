/** Parses the XML form of Pacemaker's configuration, as `cibadmin --query` prints it. */

import { parseXml, XmlElement, XmlError, XmlText } from "@rgrove/parse-xml";
import {
  Item,
  MAX_DEPTH,
  type Place,
  refuse,
  refuseDepth,
  rootOf,
  type SourceFile,
} from "../tree/item.ts";
import { addAttribute, addElement, addPair } from "./cib.ts";

/**
 * The parser neither loads a DTD nor expands the entities that one defines.
 *
 * @param firstLine the line on which the text begins, if it is a part of a file
 */
export function readXml(file: SourceFile, firstLine = 1): Item {
  // The offsets must refer to the text that is parsed. An XML declaration has to come first.
  const text = file.text.replace(/^(\s*)<\?xml[^>\n]*\?>/, "$1");
  let [offset, line] = [0, firstLine];
  // The offsets only increase, so each line break is counted once.
  const placeOf = (start: number): Place => {
    for (; offset < start; offset++) if (text[offset] === "\n") line++;
    return { file: file.name, line };
  };
  checkDepth(text, placeOf);
  const convert = (parent: Item, element: XmlElement): void => {
    const place = placeOf(element.start);
    const { id, ...attributes } = element.attributes;
    let item: Item;
    if (element.name === "nvpair" && attributes.name !== undefined) {
      item = addPair(parent, attributes.name, attributes.value ?? "", place);
      delete attributes.name;
      delete attributes.value;
    } else if (element.name === "attributes" && /_attributes$|_set$/.test(parent.name)) {
      // Heartbeat 2 wrapped the pairs of a set in this element.
      item = parent;
    } else item = addElement(parent, element.name, id, place);
    for (const [name, value] of Object.entries(attributes)) addAttribute(item, name, value, place);
    for (const child of element.children) {
      if (child instanceof XmlElement) convert(item, child);
      else if (child instanceof XmlText && child.text.trim() !== "") {
        const start = child.start + text.slice(child.start, child.end).search(/\S/);
        item.add(new Item(child.text.trim(), [], placeOf(start)));
      }
    }
  };
  const root = rootOf(file);
  try {
    convert(root, parseXml(text, { includeOffsets: true }).root!);
  } catch (error) {
    if (!(error instanceof XmlError)) throw error;
    const problem = error.message.split("\n")[0]!.replace(/ \(line \d+, column \d+\)$/, "");
    refuse(
      { file: file.name, line: firstLine + error.line - 1 },
      `this is not well-formed XML: ${problem}`,
    );
  }
  return root;
}

/** The parser is recursive and has no limit of its own, so the depth is measured beforehand. */
function checkDepth(text: string, placeOf: (offset: number) => Place): void {
  const markup =
    /<!--[^]*?(?:-->|$)|<!\[CDATA\[[^]*?(?:\]\]>|$)|<\?[^]*?(?:\?>|$)|<(?:"[^"<]*"|'[^'<]*'|[^<>"'])*>?/g;
  let depth = 0;
  for (const { 0: tag, index } of text.matchAll(markup)) {
    if (tag[1] === "/") depth = Math.max(0, depth - 1);
    else if (!/^<[!?]/.test(tag) && !tag.endsWith("/>") && ++depth > MAX_DEPTH) {
      refuseDepth(placeOf(index));
    }
  }
}
