import assert from "node:assert/strict";
import { Reconnections } from "../../src/agent/volumes/reconnections.ts";

const MINUTE = 60_000;

Deno.test("reconnections are counted until there has been none for 15 minutes", () => {
  const series = new Reconnections();
  assert.equal(series.count(0), 0);
  for (const minute of [0, 14, 28]) series.add(minute * MINUTE);
  assert.equal(series.count(42 * MINUTE), 3);
  assert.equal(series.count(43 * MINUTE), 0);
  series.add(44 * MINUTE);
  assert.equal(series.count(44 * MINUTE), 1);
});
