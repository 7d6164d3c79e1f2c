/** Tests how the import graph is arranged in levels. */
import assert from "node:assert/strict";
import { floorsOf, type Room, roomsOf } from "../../tools/graph.ts";

const rooms = (imports: Readonly<Record<string, readonly string[]>>) =>
  new Map<string, Room>(
    Object.entries(imports).map(([name, to]) => [name, { name, lines: 1, imports: new Set(to) }]),
  );
const names = (list: readonly Room[]) => list.map(({ name }) => name);

Deno.test("each folder is placed above everything that it imports", () => {
  const { floors, circles } = floorsOf(rooms({ cli: ["agent", "os"], agent: ["os"], os: [] }));
  assert.deepEqual(floors.map(names), [["os"], ["agent"], ["cli"]]);
  assert.deepEqual(circles, []);
});

Deno.test("folders that are in an import cycle or depend on one get no level", () => {
  const { floors, circles } = floorsOf(rooms({ a: ["b"], b: ["a", "os"], cli: ["a"], os: [] }));
  assert.deepEqual(floors.map(names), [["os"]]);
  assert.deepEqual(names(circles), ["a", "b", "cli"]);
});

Deno.test("the folders of src have no import cycle", () => {
  const sources = roomsOf("src");
  assert.ok(sources.get("cluster")!.imports.has("config"));
  assert.deepEqual(floorsOf(sources).circles, []);
});
