/** When the results of a `health` test lead to a restart or a failover. */
import assert from "node:assert/strict";
import { HealthTally, type Origin } from "../../src/resource/health/tally.ts";

const OUTCOMES = { "+": "passed", "-": "failed", "?": "excused" } as const;

/**
 * Makes one test every 10 s, with a start timeout of 20 s. Each reaction is a letter: "." for none, and
 * the initial of the caveat or, as a capital, of the action.
 */
function reactions(
  origin: Origin,
  results: string,
  { restarts = true, failover = true, isProven = true } = {},
) {
  const tally = new HealthTally(origin);
  return [...results].map((result, index) => {
    const type = OUTCOMES[result as keyof typeof OUTCOMES];
    const reaction = tally.judge(10_000 * (index + 1), { type, reason: "why" }, {
      fall: 3,
      startTimeout: 20_000,
      hasRestartLeft: restarts,
      isProven,
      whyNoFailover: () => failover ? null : "it is alone",
    });
    if (reaction.action !== "none") return reaction.action[0]!.toUpperCase();
    return Object.keys(reaction.caveat)[0]?.[0] ?? ".";
  }).join("");
}

Deno.test("only consecutive failures restart a service", () => {
  assert.equal(reactions("started", "+--+--+---"), "..d..d..dR");
});

Deno.test("a busy service, or one that waits for its storage, is reported but not restarted", () => {
  assert.equal(reactions("started", "+??????"), ".dddddd");
  assert.equal(reactions("started", "+--?--?--"), "..dd.dd.d");
});

Deno.test("a starting service has its start timeout to answer, and then fails over", () => {
  // Breaks when a restart is tried again, which ages out of its window and so never fails over.
  assert.equal(reactions("started", "-----"), "tt.dF");
  assert.equal(reactions("started", "--+---"), "tt..dR");
  assert.equal(reactions("started", "--??--+"), "ttddtt.", "a recovery extends the time");
});

Deno.test("a service that the agent has not started itself gets that time, and then a restart", () => {
  assert.equal(reactions("found", "-----"), "tt.dR");
});

Deno.test("a new test of a running service has no effect until it has passed once", () => {
  // Breaks when a mistake in the configuration restarts a healthy service.
  assert.equal(reactions("found", "-------+---", { isProven: false }), "ddddddd..dR");
});

Deno.test("a service keeps running if it has no restart left and cannot fail over", () => {
  assert.equal(reactions("started", "+---", { restarts: false }), "..dF");
  assert.equal(reactions("started", "+----+", { restarts: false, failover: false }), "..dff.");
  assert.equal(reactions("started", "------", { failover: false, isProven: false }), "tt.dff");
  assert.equal(reactions("started", "-----", { failover: false }), "tt.dR");
  assert.equal(reactions("started", "+---", { failover: false }), "..dR");
});

Deno.test("a test with an interval of its own is repeated at once after a failure", () => {
  const tally = new HealthTally("started");
  const facts = {
    fall: 3,
    startTimeout: 0,
    hasRestartLeft: true,
    isProven: true,
    whyNoFailover: () => null,
  };
  assert.ok(tally.isDue(0, 30_000));
  tally.judge(0, { type: "passed" }, facts);
  assert.deepEqual([tally.isDue(29_000, 30_000), tally.isDue(30_000, 30_000)], [false, true]);
  tally.judge(30_000, { type: "failed", reason: "why" }, facts);
  assert.ok(tally.isDue(31_000, 30_000));
});
