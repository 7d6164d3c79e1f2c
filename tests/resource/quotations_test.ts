/** Which texts of a runner are marked as public. */
import assert from "node:assert/strict";
import { QuotingRunner } from "../../src/resource/runner/quotations.ts";
import type { Finished, RunnerEffect } from "../../src/resource/runner/runner_types.ts";
import { resource } from "./script.ts";

const OWN = { failure: "interface eth0 is down", diagnosis: "interface eth0 is down" };
const QUOTED = { failure: "hunter2" };

/** Gives the starts of one resource these results. With `death`, the first start precedes them. */
function play(results: Finished[], death?: string) {
  const runner = new QuotingRunner([resource("ip", "ip", { restarts: 1 })]);
  const effects: RunnerEffect[] = runner.step(0, { type: "start" });
  const finish = (result: Finished) => {
    const { operation } = effects.findLast((each) => each.type === "run")!;
    effects.push(...runner.step(0, { type: "finished", operation, ...result }));
  };
  if (death !== undefined) {
    finish({});
    effects.push(...runner.step(0, { type: "died", resource: 0, reason: death }));
    finish({});
  }
  results.forEach(finish);
  assert.doesNotMatch(JSON.stringify([effects, runner.status(0)]), /\uE000/);
  const texts = effects.flatMap((each) =>
    "facts" in each
      ? [[each.reason, each.facts.public]]
      : each.type === "note" && each.level !== "info"
      ? [[each.text, each.flag?.public]]
      : []
  );
  return { texts, status: runner.status(0) };
}

Deno.test("a failure is public only if it equals the agent's diagnosis", () => {
  const own = ["ip did not start: interface eth0 is down", true];
  assert.deepEqual(play([OWN]).texts, [own, own]);
  const quoted = ["ip did not start: hunter2", undefined];
  assert.deepEqual(play([QUOTED]).texts, [quoted, quoted]);
  // A later check may replace the failure of a result.
  assert.deepEqual(play([{ ...OWN, ...QUOTED }]).texts, [quoted, quoted]);
});

// Breaks when a diagnosis makes the text of an earlier failure public.
Deno.test("a text that combines a diagnosis with a program's text is not public", () => {
  const { texts, status } = play([OWN], "hunter2");
  assert.match(String(texts.at(-1)![0]), /interface eth0 is down.*first failure: hunter2$/);
  assert.deepEqual(texts.filter(([, isPublic]) => isPublic), []);
  assert.deepEqual(status, { state: "failed", failure: "hunter2" });
});

// Breaks when the failed health test of a service that is left running counts as the agent's diagnosis.
Deno.test("the failure of a resource that keeps running is not public", () => {
  const runner = new QuotingRunner([resource("process", "app", { monitorInterval: 1000 })]);
  const finish = (now: number, effects: RunnerEffect[], result: Finished) => {
    const { operation } = effects.findLast((each) => each.type === "run")!;
    runner.step(now, { type: "finished", operation, ...result });
  };
  finish(0, runner.step(0, { type: "start" }), {});
  finish(1000, runner.step(1000, { type: "tick" }), { caveat: QUOTED });
  assert.deepEqual(runner.status(0), { state: "running", ...QUOTED });
});
