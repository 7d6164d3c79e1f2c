import assert from "node:assert/strict";
import { fuzz } from "./fuzzer.ts";
import { SEED } from "../seed.ts";

/** Fuzzing this number of messages takes a few seconds. */
const MESSAGES = 250_000;

Deno.test("a short fuzzing run finds no bug and reaches every header style and outcome", () => {
  const tally = fuzz(SEED, MESSAGES);
  const { streams, messages, established, requests, rejections, drops } = tally;
  assert.ok(streams > 500, `${streams} streams, ${messages} messages`);
  for (const count of [...established, requests, rejections, drops]) {
    assert.ok(count > 0, JSON.stringify(tally));
  }
});
