/**
 * Represents page elements as plain data, which is rendered as HTML or sent as JSON to the page's
 * script. In both forms, text is never interpreted as markup.
 *
 * @module
 */

export type Tree = string | Element;
export type Element = readonly [
  tag: string,
  attributes: Readonly<Record<string, string>>,
  children: readonly Tree[],
];

/** The content of an element. `false` and `null` stand for content that is left out. */
export type Child = Tree | false | null | undefined;

/** Creates an element. Adjacent texts are joined, as they are when a browser parses the HTML. */
export function element(
  tag: string,
  attributes: Readonly<Record<string, string>>,
  ...content: readonly Child[]
): Element {
  const children: Tree[] = [];
  for (const child of content) {
    if (!child) continue;
    const joins = typeof child === "string" && typeof children.at(-1) === "string";
    children.push(joins ? `${children.pop()}${child}` : child);
  }
  return [tag, attributes, children];
}

const ESCAPES: Readonly<Record<string, string>> = {
  "&": "&amp;",
  "<": "&lt;",
  ">": "&gt;",
  '"': "&quot;",
  "'": "&#39;",
};

/** Escapes a text for use in HTML content or in an attribute value. */
export function escapeHtml(text: string): string {
  return text.replace(/[&<>"']/g, (letter) => ESCAPES[letter]!);
}

/** Renders a tree as HTML. Void elements, which have no end tag, are not supported. */
export function toHtml(tree: Tree): string {
  if (typeof tree === "string") return escapeHtml(tree);
  const [tag, attributes, children] = tree;
  const written = Object.entries(attributes).map(([name, value]) =>
    ` ${name}="${escapeHtml(value)}"`
  );
  return `<${tag}${written.join("")}>${children.map(toHtml).join("")}</${tag}>`;
}
