import assert from "node:assert/strict";
import { readRunHistory, writeRunHistory } from "../../src/agent/state/run_history.ts";
import { bootId } from "../../src/os/clock.ts";

Deno.test("the history of runs is ignored after a clean exit, a reboot or damage", () => {
  const directory = Deno.makeTempDirSync();
  try {
    const history = { startedAt: 5, crashes: 2, withdrawnUntil: 0 };
    writeRunHistory(directory, history);
    assert.deepEqual(readRunHistory(directory), history);
    writeRunHistory(directory, null);
    assert.equal(readRunHistory(directory), null);
    for (const content of [{ ...history, boot: "another" }, { boot: bootId() }, null]) {
      Deno.writeTextFileSync(`${directory}/runs`, JSON.stringify(content));
      assert.equal(readRunHistory(directory), null);
    }
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
});
