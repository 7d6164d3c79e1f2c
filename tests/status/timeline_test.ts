/** The clock, the logs and the stored copies from which the merged timeline is made. */
import assert from "node:assert/strict";
import { caveatsOf, mergeLogs } from "../../src/status/timeline/merge.ts";
import { asLogged, NodeLog } from "../../src/status/timeline/node_log.ts";
import { SteadyClock } from "../../src/status/timeline/steady_clock.ts";
import { COPIES_FILE, copiesText, readCopies } from "../../src/status/timeline/stored_copies.ts";
import type { SourceState } from "../../src/status/timeline/types.ts";
import { withDirectory } from "./fixtures.ts";

function logOf(times: readonly number[], now: number): NodeLog {
  const log = new NodeLog("node2");
  const same = { level: "info", rule: "take", node: "node2", text: "", known: {} } as const;
  const entries = times.map((at, n) => ({ id: n + 1, time: new Date(at).toISOString(), ...same }));
  log.restore(asLogged([...entries, { id: 99, time: "damaged", ...same }]), now);
  return log;
}

Deno.test("the steady clock ignores a step of the wall clock and reports it", () => {
  let [wall, elapsed] = [1_000_000, 5.4];
  const clock = new SteadyClock(() => wall, () => elapsed);
  [wall, elapsed] = [wall + 101, elapsed + 100];
  assert.deepEqual([clock.now(), clock.step()], [1_000_100, 0]);
  wall -= 60_001;
  assert.deepEqual([clock.now(), clock.step()], [1_000_100, -60_000]);
});

Deno.test("events from before the clock was set back keep their order and intervals", () => {
  const times = (log: NodeLog) => log.events.map(({ at }) => at);
  assert.deepEqual(times(logOf([100, 200, 300], 1000)), [100, 200, 300]);
  assert.deepEqual(times(logOf([5000, 5100, 300, 400], 1000)), [200, 300, 300, 400]);
  assert.deepEqual(times(logOf([5000, 5100], 1000)), [900, 1000]);
});

withDirectory("stored copies are read back, and a damaged file is ignored", (dir) => {
  const log = logOf([100, 200], 1000);
  [log.completeAt, log.clockOffset] = [250, -7];
  assert.deepEqual(readCopies(dir, 1000), []);
  const text = copiesText([log], 30);
  Deno.writeTextFileSync(`${dir}/${COPIES_FILE}`, text);
  const copies = readCopies(dir, 1000);
  assert.deepEqual(mergeLogs(copies, 0), mergeLogs([log], 30));
  assert.deepEqual([copies[0]!.completeAt, copies[0]!.clockOffset], [280, -7]);
  for (const damaged of [text.slice(0, -9), "{}", '[{"node":1}]']) {
    Deno.writeTextFileSync(`${dir}/${COPIES_FILE}`, damaged);
    assert.deepEqual(readCopies(dir, 1000), []);
  }
});

Deno.test("each node whose events are missing is named with the reason", () => {
  const caveats = (state: SourceState) => {
    const unknown = { completeSince: null, completeUntil: null, clockOffsetMs: null };
    return caveatsOf(
      { node: "node1", sources: [{ node: "node2", state, ...unknown }] },
      "",
      String,
    );
  };
  assert.deepEqual(caveats("current"), []);
  assert.deepEqual(
    (["behind", "unreachable", "serial"] as const).flatMap(caveats),
    [
      "node1 is still receiving them",
      "node1 has no contact with node2",
      "node1 reaches node2 only over a serial link",
    ].map((reason) => `The events of node2 are missing, because ${reason}.`),
  );
});
