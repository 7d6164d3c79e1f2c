/** Tests how datagrams that do not belong to the cluster are logged. */
import assert from "node:assert/strict";
import { RefusedFrames } from "../../src/agent/links/refused_frames.ts";

const DAY = 24 * 3_600_000;

Deno.test("a machine with a different key does not flood the event log, and is reported while it sends", () => {
  const refused = new RefusedFrames();
  let lines = 0;
  for (let now = 0; now < DAY; now += 1000) if (refused.add("hmac", now)) lines++;
  assert.ok(lines >= 2 && lines <= 10, `${lines} lines in a day`);
  assert.deepEqual(refused.counts, { hmac: DAY / 1000 });
  assert.ok(refused.hasOtherKey(DAY));
  assert.ok(!refused.hasOtherKey(DAY + 60_000));
});

Deno.test("unrelated traffic is not reported as a wrong key, and is logged again after a quiet period", () => {
  const refused = new RefusedFrames();
  assert.ok(refused.add("magic", 0));
  assert.ok(!refused.hasOtherKey(0));
  assert.ok(!refused.add("magic", 1000));
  assert.ok(refused.add("magic", DAY));
});

Deno.test("infrequent refused datagrams do not flood the event log", () => {
  // Breaks when every gap between two datagrams resets the rate limit, which gives 8,640 lines a
  // day at 10 s.
  for (const every of [10_000, 60_000, 300_000]) {
    const refused = new RefusedFrames();
    let lines = 0;
    for (let now = 0; now < DAY; now += every) if (refused.add("hmac", now)) lines++;
    assert.ok(lines <= 12, `${lines} lines in a day`);
  }
});
