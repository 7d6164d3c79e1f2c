/** When the results of a `health` test lead to a restart or a failover. */
import assert from "node:assert/strict";
import {
  type Circumstances,
  HealthTally,
  type Origin,
} from "../../../src/resource/health/tally.ts";

const OUTCOMES = { "+": "passed", "-": "failed", "?": "excused", "w": "failed" } as const;
const ACTIONS = { restart: "R", restartGroup: "G", failover: "F" } as const;

const FACTS: Circumstances = {
  began: 0,
  fall: 3,
  startTimeout: 80_000,
  hasRestartLeft: true,
  isProven: true,
  canFailOver: true,
  failoverLimit: null,
  efforts: null,
  idleTime: 30_000,
};
const LIMITED = { failoverLimit: "it has not helped" };

/**
 * Makes tests of 10 s each. "w" is a failure during which the processes work. Each reaction is a letter:
 * "." for none, the initial of the caveat, or a capital for an action.
 */
function reactions(of: Origin | HealthTally, results: string, facts: Partial<Circumstances> = {}) {
  const tally = typeof of === "string" ? new HealthTally(of) : of;
  let processorMs = 0;
  return [...results].map((result, index) => {
    const [type, began] = [OUTCOMES[result as keyof typeof OUTCOMES], 10_000 * index];
    processorMs += result === "w" ? 1000 : 50;
    const efforts = new Map([[2, {
      processorMs,
      storageBytes: 0,
      waitsForDisk: false,
      parent: 1,
    }]]);
    const all = { ...FACTS, began, efforts, ...facts };
    const reaction = tally.judge(began + 10_000, { type, reason: "why" }, all);
    if (reaction.action !== "none") return ACTIONS[reaction.action];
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

Deno.test("a service that stays silent after its start fails over without another restart", () => {
  // Breaks when a restart is tried again, which ages out of its window and so never fails over.
  assert.equal(reactions("started", "---"), "ttF");
  assert.equal(reactions("started", "---", { fall: 1 }), "ttF");
  assert.equal(reactions("started", "-----", { fall: 5 }), "ttttF");
  assert.equal(reactions("started", "------", { idleTime: 60_000 }), "tttttF");
  assert.equal(reactions("started", "--+---"), "tt..dR");
  assert.equal(reactions("started", "--??--+"), "ttddtt.", "a recovery extends the time");
});

Deno.test("a service that works on its start, or cannot be observed, has its start timeout", () => {
  assert.equal(reactions("started", "wwwwwwww"), "tttttttF");
  assert.equal(reactions("started", "www---"), "tttttF");
  assert.equal(reactions("started", "--------", { efforts: null }), "tttttttF");
  assert.equal(reactions("started", "+www"), "..dR", "an endless loop is a hang");
});

Deno.test("a start that has worked until its timeout earns time, which it has only while it works", () => {
  const attempt = (results: string, facts = {}) => {
    const tally = new HealthTally("started");
    reactions(tally, results, facts);
    return tally.failedAttempt(10_000 * results.length);
  };
  assert.deepEqual(attempt("wwwwwwww"), { duration: 80_000, end: "working" });
  assert.equal(attempt("--------", { efforts: null })?.end, "working");
  assert.equal(attempt("www---")?.end, "idle");
  assert.equal(attempt("+www"), null);
  assert.equal(reactions(new HealthTally("started", 110_000), "wwwwwwwwwww"), "ttttttttttF");
  assert.equal(reactions(new HealthTally("started", 110_000), "---"), "ttF");
});

Deno.test("a service that the agent has not started itself gets that time, and then a restart", () => {
  assert.equal(reactions("found", "---"), "ttR");
});

Deno.test("a new test of a running service has no effect until it has passed once", () => {
  // Breaks when a mistake in the configuration restarts a healthy service.
  assert.equal(reactions("found", "-------+---", { isProven: false }), "ddddddd..dR");
});

Deno.test("after a failover that has not helped, the group restarts or keeps running", () => {
  assert.equal(reactions("started", "+---", { hasRestartLeft: false }), "..dF");
  assert.equal(reactions("started", "+---", LIMITED), "..dR");
  assert.equal(reactions("started", "---", LIMITED), "ttG");
  assert.equal(reactions("started", "+----+", { ...LIMITED, hasRestartLeft: false }), "..dff.");
  assert.equal(reactions("started", "----", { ...LIMITED, isProven: false }), "ttff");
});

Deno.test("without another node, only a test that has once passed fails the group", () => {
  assert.equal(reactions("started", "---", { ...LIMITED, canFailOver: false }), "ttF");
  assert.equal(reactions("started", "----", { canFailOver: false, isProven: false }), "ttff");
});

Deno.test("a test with an interval of its own is repeated at once after a failure", () => {
  const tally = new HealthTally("started");
  assert.ok(tally.isDue(0, 30_000));
  tally.judge(0, { type: "passed" }, FACTS);
  assert.deepEqual([tally.isDue(29_000, 30_000), tally.isDue(30_000, 30_000)], [false, true]);
  tally.judge(30_000, { type: "failed", reason: "why" }, FACTS);
  assert.ok(tally.isDue(31_000, 30_000));
});
