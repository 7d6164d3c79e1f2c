/**
 * Represents page elements as plain data, which is rendered as HTML or sent as JSON to the page's
 * script. In both forms, text is never interpreted as markup.
 *
 * @module
 */

/** A text or an element. */
export type Tree = string | Element;
/** An element: its name, its attributes, what is in it. */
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

/** A text as it stands in HTML, in attributes too. */
export function escapeHtml(text: string): string {
  return text.replace(/[&<>"']/g, (letter) => ESCAPES[letter]!);
}

/** As HTML. No element may be one without an end tag. */
export function toHtml(tree: Tree): string {
  if (typeof tree === "string") return escapeHtml(tree);
  const [tag, attributes, children] = tree;
  const written = Object.entries(attributes).map(([name, value]) =>
    ` ${name}="${escapeHtml(value)}"`
  );
  return `<${tag}${written.join("")}>${children.map(toHtml).join("")}</${tag}>`;
}
