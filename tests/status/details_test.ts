/** Checks that the cause of a failed service reaches the reader, apart from the summary. */
import assert from "node:assert/strict";
import { causeLines, OUTPUT_LIMITS } from "../../src/base/cause_lines.ts";
import { problemLines } from "../../src/cli/inspect/problem_lines.ts";
import { Evidence } from "../../src/resource/runner/evidence.ts";
import { findingsOf, forHeartbeat } from "../../src/status/health/findings.ts";
import { problemNotice } from "../../src/status/notify/notices.ts";
import { first, group, node, resource } from "./changes.ts";
import { HEALTHY } from "./fixtures.ts";
import { nodeHealth } from "../../src/status/web/health.ts";

const REASON = "systemd:nginx did not start; last output: test failed";

function failedWith(one: string, other: string) {
  const ban = (line: string) => ({ reason: REASON, count: 1, output: [line, "test failed"] });
  const failures = { node1: ban(one), node2: ban(other) };
  return first(group({ state: "failed", failed: { node1: REASON, node2: REASON }, failures }));
}

Deno.test("the same failure on two nodes is described once, and different ones by node", () => {
  const same = failedWith("12:01 bad directive", "12:02 bad directive");
  assert.equal(same.summary, "Group web has failed on node1 and node2.");
  assert.deepEqual(same.details, [REASON, "12:01 bad directive"]);
  assert.deepEqual(failedWith("bad directive", "no disk").details, [
    `On node1: ${REASON}`,
    "bad directive",
    `On node2: ${REASON}`,
    "no disk",
  ]);
});

Deno.test("the terminal and a notification show the details below the summary", () => {
  const problem = failedWith("bad directive", "bad directive");
  assert.deepEqual(problemLines(problem).slice(2, 5), [
    `  ${problem.summary}`,
    `    ${REASON}`,
    "    bad directive",
  ]);
  const author = { id: "1", cluster: "web", node: "node1", verdict: "DOWN", wall: 0 } as const;
  const { summary, details } = problemNotice(problem, author);
  assert.equal(summary, problem.summary);
  assert.ok(details.startsWith(`${REASON}\nbad directive\n\n`), details);
  const long = problemNotice({ ...problem, details: ["x".repeat(9000)] }, author).details;
  assert.ok(long.length < 2600 && long.includes("bascule cleanup web"), long);
});

Deno.test("in maintenance mode, other nodes show the output of a failed service too", () => {
  const failed = resource({ state: "failed", failure: "it exited", output: ["no disk"] });
  const findings = forHeartbeat(findingsOf({ ...HEALTHY, ...failed }));
  const { details } = first({
    maintenance: true,
    node: "witness",
    ...node({ node1: { findings } }),
  });
  assert.equal(details?.at(-1), "no disk");
});

Deno.test("an error is kept although much output follows it", () => {
  const trace = [..."abcdefghijklmnop"].map((name) => `\tat ${name.repeat(500)}`);
  const lines = causeLines(["starting", "\x1b[31mFATAL:\x07no disk\x1b[0m", ...trace, "bye", ""]);
  assert.ok(lines.includes("FATAL: no disk") && lines.at(-1) === "bye", lines.join("\n"));
  assert.ok(lines.join("").length <= OUTPUT_LIMITS.characters);
});

Deno.test("a failure is explained only by the output of its own resource and start", () => {
  const evidence = new Evidence(() => []);
  evidence.printed("a", "bind() to 0.0.0.0:80 failed (98: Address already in use)");
  assert.equal(evidence.complete({ resource: "a" }).code, "port-taken");
  assert.deepEqual(evidence.complete({ resource: "b" }), { resource: "b", code: "unknown" });
  evidence.forget("a");
  assert.deepEqual(evidence.complete({ resource: "a" }), { resource: "a", code: "unknown" });
});

Deno.test("the health check of a node names the cause in one line", () => {
  const { text } = nodeHealth({ ...HEALTHY, ...group({ failed: { node2: "no disk\nexited" } }) });
  assert.match(text, /^DEGRADED: Group web failed on node2: no disk; exited/);
});
