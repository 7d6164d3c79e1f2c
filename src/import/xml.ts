/**
 * Parses the subset of XML that Pacemaker writes. Text between elements is ignored.
 *
 * @module
 */

import { ImportError, type SourceFile } from "./draft.ts";

/** An element. */
export interface Element {
  readonly name: string;
  readonly attributes: Readonly<Record<string, string>>;
  readonly children: Element[];
}

const ENTITIES: Readonly<Record<string, string>> = {
  amp: "&",
  lt: "<",
  gt: ">",
  quot: '"',
  apos: "'",
};

/** Gives an element whose children are those of the document. */
export function readXml({ name: file, text }: SourceFile): Element {
  const root: Element = { name: "", attributes: {}, children: [] };
  const open = [root];
  const plain = text.replace(/<!--[\s\S]*?-->|<\?[\s\S]*?\?>|<![^>]*>/g, "");
  const tag = /<(\/?)([\w:.-]+)((?:\s+[\w:.-]+\s*=\s*(?:"[^"]*"|'[^']*'))*)\s*(\/?)>|</g;
  for (const [whole, closing, name, attributes = "", empty] of plain.matchAll(tag)) {
    if (name === undefined) {
      throw new ImportError(`${file}: ${JSON.stringify(whole)} does not begin a valid XML element`);
    }
    if (closing) {
      if (open.length < 2 || open.pop()!.name !== name) {
        throw new ImportError(
          `${file}: </${name}> does not match the open element; is the file complete?`,
        );
      }
      continue;
    }
    const pairs = [...attributes.matchAll(/([\w:.-]+)\s*=\s*(?:"([^"]*)"|'([^']*)')/g)];
    const element: Element = {
      name,
      attributes: Object.fromEntries(pairs.map(([, key, a, b]) => [key, unescape(a ?? b ?? "")])),
      children: [],
    };
    open.at(-1)!.children.push(element);
    if (!empty) open.push(element);
  }
  if (open.length === 1) return root;
  throw new ImportError(`${file}: <${open.at(-1)!.name}> is not closed; is the file complete?`);
}

function unescape(text: string): string {
  return text.replace(/&(?:#x([0-9a-f]+)|#(\d+)|(\w+));/gi, (whole, hex, decimal, name) => {
    if (name !== undefined) return ENTITIES[name] ?? whole;
    const code = hex === undefined ? Number(decimal) : parseInt(hex, 16);
    return code <= 0x10ffff ? String.fromCodePoint(code) : whole;
  });
}

/** All elements of this name below it, at any depth, in the order of the document. */
export function descendants(element: Element, name: string): readonly Element[] {
  return element.children.flatMap((child) => [
    ...(child.name === name ? [child] : []),
    ...descendants(child, name),
  ]);
}
