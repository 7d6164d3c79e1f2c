/** The schedules of snapshots and copies under wrong clocks, unpushed files and failing nodes. */
import assert from "node:assert/strict";
import { dutyOf } from "../../src/backup/schedule/copy_duty.ts";
import { intervalAfter, pauseAfter } from "../../src/backup/schedule/copy_times.ts";
import { Ages, type Birth } from "../../src/snapshot/ages.ts";
import { expired, isDue } from "../../src/snapshot/schedule.ts";
import { againstExpiry } from "../../src/status/expiry.ts";
import { wrongClocks } from "../../src/status/health/clock_problems.ts";
import { MAX_SENT } from "../../src/status/health/findings.ts";
import type { NodeStatus, StatusDocument } from "../../src/status/types.ts";
import type { VolumeReport } from "../../src/volume/types.ts";

const label = (at: number, kind = "scheduled") => ({
  id: `${at}`,
  name: `${at}`,
  at,
  kind,
  frozen: false,
  size: 0,
});
const half = (times: number[]) => ({
  snapshots: times.map((at) => label(at)),
  usedBytes: 0,
  sizeBytes: 1,
});
const stores = (own: number[], other: number[]) => ({
  ...half(own),
  peer: half(other),
  droppedTotal: 0,
});
const afterReboot = (wall: number) => (at: number) => new Ages().of(at, { wall, uptime: 0 });

Deno.test("the schedule counts both replicas, and ignores manual snapshots and wrong clocks", () => {
  const store = stores([9000, 10, 20], [20, 30]);
  store.snapshots.push(label(39, "manual"));
  assert.deepEqual([39, 40].map((now) => isDue(store, 10, afterReboot(now))), [false, true]);
  // Breaks when the snapshots that are closest to a wrong clock are kept.
  for (const now of [0, 40, 9000]) {
    assert.deepEqual(expired(store, 2, afterReboot(now)), ["10", "9000"]);
  }
  assert.deepEqual(expired(stores([10, 30], [20, 40]), 1, afterReboot(50)), ["30", "20", "10"]);
  assert.ok(isDue(stores([9000], []), 10, afterReboot(40)));
});

Deno.test("stepping clocks and restarts of the agent do not change the pace of a schedule", () => {
  let saved: Birth[] = [];
  let ages = new Ages();
  const [times, taken]: [number[], number[]] = [[], []];
  for (let uptime = 0; uptime < 3000; uptime++) {
    if (uptime % 7 === 0) ages = new Ages(saved, (births) => saved = births);
    const now = { uptime, wall: uptime + (uptime * 31 % 11) * 1e6 };
    const store = stores(times.slice(-3), []);
    ages.observe(store.snapshots, now);
    if (!isDue(store, 10, (at) => ages.of(at, now))) continue;
    taken.push(uptime);
    times.push(uptime + (uptime * 17 % 13) * 1e6);
    ages.observe(half(times.slice(-3)).snapshots, now);
  }
  assert.deepEqual(taken, Array.from({ length: 300 }, (_, index) => 10 * index));
  assert.ok(saved.length < 300);
});

Deno.test("a time of day occurs once a day, despite daylight saving and late or early backups", () => {
  const next = (last: string, days = 1, at = "02:30 Europe/Paris", wait = intervalAfter) => {
    const time = Date.parse(`2026-${last}Z`);
    return new Date(time + wait(time, { at, every: days * 86_400_000 })).toISOString().slice(5, 16);
  };
  for (const last of ["01:29", "01:30", "20:00"]) {
    assert.equal(next(`01-10T${last}`), "01-11T01:30");
  }
  assert.equal(next("03-28T01:30"), "03-29T01:30");
  assert.equal(next("03-29T01:30"), "03-30T00:30");
  assert.equal(next("10-24T00:30"), "10-25T00:30");
  assert.equal(next("10-25T00:29"), "10-26T01:30");
  assert.equal(next("10-20T00:30", 7), "10-27T01:30");
  assert.equal(next("07-01T23:45", 1, "23:45"), "07-02T23:45");
  assert.equal(next("07-01T09:00", 7, "02:30", pauseAfter), "07-02T02:30");
});

function cluster(pushed: string | null, ...others: Partial<NodeStatus>[]): StatusDocument {
  const nodes = [{}, ...others].map((node, index) => ({
    name: "abc"[index],
    state: "online",
    config: "ran",
    ...node,
  }));
  return { node: "a", nodes, config: { running: "ran", pushed } } as unknown as StatusDocument;
}

Deno.test("backups expire only under the cluster's configuration and with agreeing clocks", () => {
  const [unheard, other] = [{ config: null }, { config: "other" }];
  assert.equal(againstExpiry(cluster(null, {}, unheard), "ran"), null);
  assert.equal(againstExpiry(cluster("ran", other, unheard), "ran"), null);
  assert.match(againstExpiry(cluster("ran", {}, {}), "edited")!, /not been pushed/);
  assert.match(againstExpiry(cluster("other", other, {}), "ran")!, /not been pushed/);
  assert.match(againstExpiry(cluster(null, unheard, unheard), "ran")!, /not been pushed/);
  assert.match(againstExpiry(cluster("ran", { clockOffsetMs: 61_000 }), "ran")!, /clocks/);
});

Deno.test("the clocks that disagree with the majority are reported", () => {
  const wrong = (...offsets: number[]) =>
    wrongClocks(cluster(null, ...offsets.map((clockOffsetMs) => ({ clockOffsetMs })))).join("");
  assert.deepEqual([wrong(59_000, 0), wrong(-1e6, 0), wrong(1e6, 1e6), wrong(1e6)], [
    "",
    "b",
    "a",
    "ab",
  ]);
});

Deno.test("the active node makes the copies unless the passive node reports no problem", () => {
  const peers = [{ node: "b", disk: "UpToDate" }];
  const report = { role: "Primary", store: stores([], []), peers } as unknown as VolumeReport;
  const duty = (passive: Partial<NodeStatus>) =>
    dutyOf({ volume: "data", kind: "backup" }, report, cluster(null, passive).nodes);
  const finding = (code: string, name = "data", times = 1) => ({
    findings: Array(times).fill({ code, name, detail: "" }),
  });
  for (const passive of [{}, finding("offsite-failed"), finding("backup-failed", "log")]) {
    assert.equal(duty(passive), "none");
  }
  assert.equal(duty(finding("backup-failed")), "second");
  assert.equal(duty(finding("backup-overdue")), "second");
  assert.equal(duty(finding("backup-failed", "log", MAX_SENT)), "second");
  assert.equal(duty({ state: "offline" }), "second");
});
