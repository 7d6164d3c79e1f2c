/** Keeps the architecture page in step with moves and renames in the source. */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { LAYERS, PURE_FOLDERS } from "../../tools/layers.ts";
import { ROOT, textOf } from "../../tools/source_tree.ts";

const PAGE = textOf("docs/internals/architecture.md");
const spans = (text: string) => [...text.matchAll(/`([^`\n]+)`/g)].map(([, span]) => span!);

Deno.test("every path on the architecture page exists", () => {
  const paths = spans(PAGE).filter((span) => /^(src|tests|tools)\/[\w./]+$/.test(span));
  assert.ok(paths.length > 0);
  assert.deepEqual(paths.filter((path) => !existsSync(`${ROOT}/${path}`)), []);
});

Deno.test("every function of a step on the architecture page is in the files of that step", () => {
  const steps = [...PAGE.matchAll(/^\|[^|]+\| (`src\/[^|]+)\| (`[^|\n]+)\|$/gm)];
  assert.ok(steps.length > 0);
  const missing = steps.flatMap(([, files, functions]) => {
    const source = spans(files!).map((path) => textOf(path)).join("");
    return spans(functions!).filter((name) => !new RegExp(`[ *]${name}[(<]`).test(source))
      .map((name) => `${name} in ${files}`);
  });
  assert.deepEqual(missing, []);
});

Deno.test("the map of the sources lists every folder in the order of the layers", () => {
  const rows = [...textOf("src/README.md").matchAll(/^\| `(\w+)` \| (yes|no) \|/gm)];
  const listed = rows.map(([, folder]) => folder!);
  const folders = [...Deno.readDirSync(`${ROOT}/src`)].filter(({ isDirectory }) => isDirectory);
  assert.deepEqual(listed.toSorted(), folders.map(({ name }) => name).sort());
  assert.deepEqual(listed.filter((folder) => LAYERS.has(folder)), [...LAYERS.keys()].reverse());
  assert.deepEqual(
    rows.filter(([, , isPure]) => isPure === "yes").map(([, folder]) => folder),
    listed.filter((folder) => PURE_FOLDERS.includes(folder)),
  );
});
