import assert from "node:assert/strict";
import { idiomsIn, isChecked } from "../../tools/idioms.ts";

const places = (path: string, text: string) => idiomsIn(path, text).map(({ where }) => where);

Deno.test("an idiom in a page is reported with its line and its replacement", () => {
  assert.deepEqual(idiomsIn("docs/a.md", "First.\nIt comes into\nforce."), [
    { where: "docs/a.md:2", what: 'replace "into force" with "apply" or "take effect"' },
  ]);
  assert.deepEqual(places("docs/a.md", "Then say `bascule status`."), ["docs/a.md:1"]);
  assert.deepEqual(places("docs/a.md", "We recommend a new disk. Run `bascule status`."), []);
});

Deno.test("a commit hash is refused in every page", () => {
  assert.deepEqual(places("README.md", "Since commit 4ba41b5."), ["README.md:1"]);
  assert.deepEqual(places("CHANGELOG.md", "Since commit 4ba41b5."), ["CHANGELOG.md:1"]);
  assert.deepEqual(places("README.md", "1048576 bytes were effaced by 0a1b2c3d."), []);
});

Deno.test("in the source, messages and comments are checked, and names are not", () => {
  const source = [
    "/** Starts anew. @module */",
    "// It starts anew.",
    'const mend = "mended";',
    "note(`${name} starts anew`);",
  ].join("\n");
  assert.deepEqual(places("src/a.ts", source), ["src/a.ts:1", "src/a.ts:2", "src/a.ts:4"]);
});

Deno.test("the English manual, the samples, the source and the tests are checked", () => {
  const paths = [
    "docs/guides/nfs.md",
    "config/bascule.toml",
    "src/a.ts",
    "docs/fr.md",
    "tests/a.ts",
  ];
  assert.deepEqual(paths.map(isChecked), [true, true, true, false, true]);
});
