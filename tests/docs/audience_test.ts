/** The pages for administrators are complete without the pages for developers. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { textOf } from "../../tools/source_tree.ts";
import { PAGES } from "./pages.ts";

const INDEX = "docs/README.md";
const FOR_ADMINISTRATORS = PAGES.filter((page) =>
  page === "CHANGELOG.md" || /^docs\/(?!internals\/)/.test(page)
);

function pagesWith(pattern: RegExp): string[] {
  assert.ok(FOR_ADMINISTRATORS.length >= 35, `${FOR_ADMINISTRATORS.length} pages`);
  return FOR_ADMINISTRATORS.filter((page) => pattern.test(textOf(page)));
}

// Breaks when a page leaves an explanation to the internals instead of giving it.
Deno.test("no page for administrators refers to the internals", () => {
  assert.deepEqual(pagesWith(/\binternals\//), []);
});

// Breaks when a new page is added without a question that leads to it.
Deno.test("the index links to every page for administrators", () => {
  const links = textOf(INDEX).matchAll(/\]\(([^)#]+)/g);
  const linked = new Set(links.map(([, target]) => join("docs", target!)));
  const pages = FOR_ADMINISTRATORS.filter((page) => page.endsWith(".md") && page !== INDEX);
  assert.deepEqual(pages.filter((page) => !linked.has(page)), []);
});

// Breaks when the dashboard gets a second name, which a reader takes for a second feature.
Deno.test("the manual has one name for the dashboard", () => {
  assert.deepEqual(pagesWith(/\bstatus\s+page\b/i), []);
});
