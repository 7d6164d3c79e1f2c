/** Tests how the rows of the table of host checks are selected, and what their outcomes are. */
import assert from "node:assert/strict";
import { pause } from "../../src/os/process/timers.ts";
import {
  DOUBTFUL,
  type HostCheck,
  ON_REQUEST,
  orRejection,
  type Place,
  runChecks,
} from "../../src/resource/host/host_check.ts";

const row = (run: HostCheck["run"], more: Partial<HostCheck> = {}): HostCheck => (
  { name: "x", places: DOUBTFUL, run, ...more }
);
const fail = () => Promise.reject(new Error("no daemon"));

async function results(place: Place, ...checks: HostCheck[]): Promise<string[]> {
  const all = await Array.fromAsync(runChecks(checks, place));
  return all.map(({ outcome, text }) => `${outcome} ${text}`.trim());
}

Deno.test("a row runs only where it may, and that place decides what a finding means", async () => {
  const rows = [row(() => ["a", null], { about: "x: " }), row(() => [], { places: ON_REQUEST })];
  assert.deepEqual(await results("command", ...rows), ["fault x: a", "passed"]);
  assert.deepEqual(await results("inspection", ...rows), ["advice x: a"]);
  assert.deepEqual(await results("agent", ...rows), []);
});

// Breaks when silence counts as a pass, or the error of an interrupted program as a fault.
Deno.test("a row without an answer is unknown", async () => {
  const hang = (signal: AbortSignal) => pause(600_000, signal);
  const quiet = row((signal) => hang(signal).then(() => []), { timeout: 1 });
  const killed = row(orRejection((signal) => hang(signal).then(fail)), { timeout: 1 });
  assert.deepEqual(await results("command", quiet, killed, row(fail), row(orRejection(fail))), [
    "unknown the test of x did not finish within 0.001 s",
    "unknown the test of x did not finish within 0.001 s",
    "unknown the test of x has no result: no daemon",
    "fault no daemon",
  ]);
});

Deno.test("a row that would repeat an earlier one runs only if that row has passed", async () => {
  const after = (passed: HostCheck) =>
    results("command", passed, row(() => ["b"], { needs: { passed } }));
  assert.deepEqual(await after(row(() => [])), ["passed", "fault b"]);
  assert.deepEqual(await after(row(() => ["a"])), ["fault a"]);
  assert.equal((await after(row(fail))).length, 1);
});
