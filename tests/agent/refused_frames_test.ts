/** What is told of datagrams that are none of the cluster's. */
import assert from "node:assert/strict";
import { RefusedFrames } from "../../src/agent/links/refused_frames.ts";

const DAY = 24 * 3_600_000;

Deno.test("a machine with another key fills no journal, and is shown while it sends", () => {
  const refused = new RefusedFrames();
  let lines = 0;
  for (let now = 0; now < DAY; now += 1000) if (refused.add("hmac", now)) lines++;
  assert.ok(lines >= 2 && lines <= 10, `${lines} lines in a day`);
  assert.deepEqual(refused.counts, { hmac: DAY / 1000 });
  assert.ok(refused.hasOtherKey(DAY));
  assert.ok(!refused.hasOtherKey(DAY + 60_000));
});

Deno.test("what comes from elsewhere is no other key, and is news again after a calm", () => {
  const refused = new RefusedFrames();
  assert.ok(refused.add("magic", 0));
  assert.ok(!refused.hasOtherKey(0));
  assert.ok(!refused.add("magic", 1000));
  assert.ok(refused.add("magic", DAY));
});

Deno.test("who sends seldom fills no journal either", () => {
  // Breaks when each pause between two datagrams passes for a calm: 8,640 lines a day at 10 s.
  for (const every of [10_000, 60_000, 300_000]) {
    const refused = new RefusedFrames();
    let lines = 0;
    for (let now = 0; now < DAY; now += every) if (refused.add("hmac", now)) lines++;
    assert.ok(lines <= 12, `${lines} lines in a day`);
  }
});
