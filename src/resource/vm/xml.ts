/** Reads libvirt's XML, and edits it without changing the rest of the text. */
import type { XmlElement } from "@rgrove/parse-xml";

/** Returns the root element. The parser is loaded only on nodes that have virtual machines. */
export async function parseRoot(text: string): Promise<XmlElement> {
  const { parseXml } = await import("@rgrove/parse-xml");
  return parseXml(text, { includeOffsets: true }).root!;
}

/** The descendants of an element along a path of names. */
export function select(parent: XmlElement, ...path: readonly string[]): XmlElement[] {
  const [name, ...rest] = path;
  if (name === undefined) return [parent];
  return parent.children.flatMap((child) =>
    "attributes" in child && child.name === name ? select(child, ...rest) : []
  );
}

/** The attributes of the first such descendant. */
export function attributesOf(
  parent: XmlElement,
  ...path: readonly string[]
): Readonly<Record<string, string | undefined>> {
  return select(parent, ...path)[0]?.attributes ?? {};
}

/** Returns the `text` from which `element` was parsed, with the element's own text edited. */
export function edited(text: string, element: XmlElement, edit: (own: string) => string): string {
  const { start, end } = element;
  return text.slice(0, start) + edit(text.slice(start, end)) + text.slice(end);
}
