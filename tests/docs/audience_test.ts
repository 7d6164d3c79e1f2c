/** The pages for administrators are complete without the pages for developers. */
import assert from "node:assert/strict";
import { textOf } from "../../tools/source_tree.ts";
import { PAGES } from "./pages.ts";

const FOR_ADMINISTRATORS = PAGES.filter((page) =>
  page === "CHANGELOG.md" || /^docs\/(?!internals\/)/.test(page)
);

/** The table of contents lists the internals in its last section. */
function textForAdministrators(page: string): string {
  return page === "docs/README.md" ? textOf(page).split(/^## Internals$/m)[0]! : textOf(page);
}

function pagesWith(pattern: RegExp): string[] {
  assert.ok(FOR_ADMINISTRATORS.length >= 50, `${FOR_ADMINISTRATORS.length} pages`);
  return FOR_ADMINISTRATORS.filter((page) => pattern.test(textForAdministrators(page)));
}

// Breaks when a page leaves an explanation to the internals instead of giving it.
Deno.test("no page for administrators refers to the internals", () => {
  assert.deepEqual(pagesWith(/\binternals\//), []);
});

// Breaks when the dashboard gets a second name, which a reader takes for a second feature.
Deno.test("the manual has one name for the dashboard", () => {
  assert.deepEqual(pagesWith(/\bstatus\s+page\b/i), []);
});
