import assert from "node:assert/strict";
import type { LogEvent } from "../../src/protocol/messages.ts";
import { EventRateLimiter } from "../../src/status/event_rate_limit.ts";

const note = (rule: LogEvent["rule"]): LogEvent => ({
  level: "warning",
  rule,
  text: "no",
  known: {},
});

Deno.test("events about refused clients are rate-limited, but the cluster's decisions are not", () => {
  const limiter = new EventRateLimiter();
  const kept = (rule: LogEvent["rule"], now: number) =>
    Array.from({ length: 1000 }, () => limiter.limit(note(rule), now))
      .filter(({ level }) => level !== "debug");
  const first = kept("tls-handshake", 5);
  assert.equal(first.length, 10);
  assert.match(first.at(-1)!.text, /^no \(further events of this kind are suppressed/);
  assert.equal(kept("tls-handshake", 59_000).length, 0);
  assert.equal(kept("export-refused", 59_000).length, 10);
  assert.equal(kept("tls-handshake", 60_005).length, 10);
  assert.equal(kept("take", 5).length, 1000, "decisions must always be logged");
});
