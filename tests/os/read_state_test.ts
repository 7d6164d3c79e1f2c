/** Reading the small files of the state directory. */
import assert from "node:assert/strict";
import { statePath } from "../../src/base/state_entries.ts";
import {
  readState,
  readStateInBackground,
  readStateStrictly,
} from "../../src/os/disk/read_state.ts";
import { count, list } from "../../src/wire/shape.ts";

const shape = list(count);

Deno.test("a missing or damaged state file is empty, and only the strict reader fails on an unreadable one", async () => {
  const directory = await Deno.makeTempDir({ prefix: "bascule-test-" });
  const path = statePath(directory, "links");
  const readAll = () =>
    Promise.all([readState, readStateStrictly, readStateInBackground].map((it) => it(path, shape)));
  try {
    assert.deepEqual(await readAll(), [null, null, null]);
    for (const [text, value] of [["[1]", [1]], ["[1", null], ["", null], ["{}", null]] as const) {
      await Deno.writeTextFile(path, text);
      assert.deepEqual(await readAll(), [value, value, value], text);
    }
    await Deno.remove(path);
    await Deno.mkdir(path);
    // Breaks when an I/O error makes the agent forget a record that protects a replica.
    assert.throws(() => readStateStrictly(path, shape), Deno.errors.IsADirectory);
    assert.equal(readState(path, shape), null);
    assert.equal(await readStateInBackground(path, shape), null);
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
});
