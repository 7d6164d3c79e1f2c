import assert from "node:assert/strict";
import { SeenVotesFile } from "../../src/agent/state/seen_votes_file.ts";

Deno.test("what was seen of the voters is there in the next run, the newest of it", async () => {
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
    assert.deepEqual(file.read(), {}, "a damaged one is worth as much as none");
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
});
