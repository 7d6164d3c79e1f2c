/** Tests how the import graph is arranged in levels. */
import assert from "node:assert/strict";
import { type GraphEntry, importGraph, levelsOf } from "../../tools/graph.ts";

const entries = (imports: Readonly<Record<string, readonly string[]>>) =>
  new Map<string, GraphEntry>(
    Object.entries(imports).map(([name, to]) => [name, { name, lines: 1, imports: new Set(to) }]),
  );
const names = (list: readonly GraphEntry[]) => list.map(({ name }) => name);

Deno.test("each folder is placed above everything that it imports", () => {
  const { levels, cyclic } = levelsOf(entries({ cli: ["agent", "os"], agent: ["os"], os: [] }));
  assert.deepEqual(levels.map(names), [["os"], ["agent"], ["cli"]]);
  assert.deepEqual(cyclic, []);
});

Deno.test("folders that are in an import cycle or depend on one get no level", () => {
  const { levels, cyclic } = levelsOf(entries({ a: ["b"], b: ["a", "os"], cli: ["a"], os: [] }));
  assert.deepEqual(levels.map(names), [["os"]]);
  assert.deepEqual(names(cyclic), ["a", "b", "cli"]);
});

Deno.test("the folders of src have no import cycle", () => {
  const sources = importGraph("src");
  assert.ok(sources.get("cluster")!.imports.has("config"));
  assert.deepEqual(levelsOf(sources).cyclic, []);
});
