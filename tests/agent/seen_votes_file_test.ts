import assert from "node:assert/strict";
import { SeenVotesFile } from "../../src/agent/state/seen_votes_file.ts";

Deno.test("the file of seen votes keeps the newest value, and a damaged file reads as empty", async () => {
  const directory = await Deno.makeTempDir({ prefix: "bascule-seen-" });
  try {
    const file = new SeenVotesFile(directory);
    assert.deepEqual(file.read(), {});
    for (let votes = 1; votes <= 20; votes++) file.keep({ w: { voterId: "1", run: 1, votes } });
    await file.close();
    assert.equal(file.read()["w"]?.votes, 20);
    const own = { voterId: "2", run: 1, votes: 3, filled: { votersVersion: 2, registers: 2 } };
    file.keep({ a: own });
    await file.close();
    assert.deepEqual(file.read()["a"], own);
    await Deno.writeTextFile(`${directory}/seen-votes.json`, '{"w":');
    assert.deepEqual(file.read(), {}, "a damaged file must read as empty");
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
});
