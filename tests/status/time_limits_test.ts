import assert from "node:assert/strict";
import { isAlarm } from "../../src/status/health/health.ts";
import { ProblemAges } from "../../src/status/health/time_limits.ts";
import { type Change, group, node, peer, quorum, resource, volume } from "./changes.ts";
import { HEALTHY } from "./fixtures.ts";

function watching() {
  const ages = new ProblemAges();
  return (minute: number, change: Change) =>
    ages.health({ ...HEALTHY, ...change }, minute * 60_000, minute * 60_000);
}

const STANDBY = { state: "standby" } as const;
const DOWN = group({ state: "stopped", owner: null });

Deno.test("every planned or transient condition becomes an alarm with a remedy", () => {
  // Breaks when a step that hangs, or work that was forgotten, is never notified.
  const conditions: [number, string, Change][] = [
    [1, "critical", group({ state: "starting" })],
    [1, "critical", group({ state: "stopping" })],
    [1, "critical", resource({ state: "starting" })],
    [1, "warning", resource({ doubt: "systemd does not answer" })],
    [5, "warning", group({ searching: ["node2"] })],
    [5, "warning", node({ witness: { voter: false } })],
    [5, "warning", node({ witness: { stopping: true } })],
    [5, "critical", { ...DOWN, ...node({ node2: { opening: true } }) }],
    [240, "warning", { maintenance: true }],
    [240, "warning", node({ node2: { state: "offline", stopping: true } })],
    [240, "critical", { ...DOWN, ...node({ node1: STANDBY, node2: STANDBY }) }],
  ];
  for (const [limit, severity, change] of conditions) {
    const at = watching();
    at(0, change);
    assert.deepEqual(at(limit - 0.1, change).problems.filter(isAlarm), []);
    const { verdict, problems } = at(limit, change);
    assert.notEqual(verdict, "OK");
    assert.equal(problems[0]!.severity, severity);
    assert.ok(problems.every((each) => isAlarm(each) && each.overdue && each.remedies.length > 0));
    at(limit + 1, {});
    assert.deepEqual(at(limit + 2, change).problems.filter(isAlarm), []);
  }
});

Deno.test("a resync is an alarm only while it makes no progress", () => {
  const at = watching();
  const alarms = [[0, 1], [300, 2], [304, 2], [305, 2], [306, 3]].map(([minute, doneBytes]) => {
    const resync = { doneBytes, totalBytes: 9, bytesPerSecond: 0 };
    return at(minute!, volume({ upToDate: ["node1"], ...peer({ resync }) })).problems.some(isAlarm);
  });
  assert.deepEqual(alarms, [false, false, false, true, false]);
});

// Breaks when a moment of a failover suggests a command that loses writes.
Deno.test("a forced promotion is advised only when its reason has lasted", () => {
  const at = watching();
  const lost = { ...DOWN, ...node({ node2: { state: "offline" } }) };
  const stuck = { ...lost, groups: [{ ...DOWN.groups[0]!, promotion: { volume: "data" } }] };
  const course = [[0, lost], [60, stuck], [69, stuck], [71, stuck], [72, lost], [
    73,
    stuck,
  ]] as const;
  const advised = course.map(([second, change]) =>
    at(second / 60, change).problems[0]!.remedies.map(({ destroys }) => destroys).join()
  );
  assert.deepEqual(advised, ["", "", "", ",node2", "", ""]);
});

// Breaks when a node that has just joined reports a running group as down.
Deno.test("a group whose state has not been read is unknown, and no alarm at first", () => {
  const at = watching();
  const why = { action: "wait", rule: "unread", text: "", known: {} } as const;
  const unread = group({ state: "unknown", owner: null, why });
  const [early, late] = [at(0, unread), at(1, unread)];
  assert.deepEqual(
    [early.verdict, ...early.problems.map(({ id }) => id)],
    ["DEGRADED", "group-unknown:web"],
  );
  assert.deepEqual([early, late].map(({ problems }) => problems.some(isAlarm)), [false, true]);
});

const OFFLINE = { state: "offline" } as const;
const NO_QUORUM = { ...node({ node2: OFFLINE, witness: OFFLINE }), ...quorum({ have: false }) };
const FULL = { code: "file-system-full", name: "web", detail: "", values: ["/srv", "space"] };

/** Evaluates one change in each minute, and returns the minute since which a problem is reported. */
function beginning(code: string, ...course: Change[]): number {
  const at = watching();
  const reports = course.map((change, minute) =>
    at(minute, change).problems.find((each) => each.code === code)
  );
  assert.ok(reports[0], `${code} is not reported`);
  assert.equal(reports[1], undefined);
  return Date.parse(reports.at(-1)!.since!) / 60_000;
}

// Breaks when the ages are derived from the problems that are listed.
Deno.test("a problem keeps its age while another problem hides it", () => {
  const lost = node({ node2: OFFLINE });
  assert.equal(beginning("node-unreachable", lost, NO_QUORUM, NO_QUORUM, lost), 0);
  const standby = node({ node2: STANDBY });
  assert.equal(beginning("node-standby", standby, lost, NO_QUORUM, lost, standby), 0);
  const opening = node({ node2: { opening: true } });
  const blocked = group({ candidates: [{ node: "node2", against: "is busy" }] as never });
  assert.equal(
    beginning("failover-blocked", blocked, { ...blocked, maintenance: true }, blocked),
    0,
  );
  assert.equal(beginning("node-unreachable", lost, NO_QUORUM, opening, lost), 3);
});

// Breaks when any lasting problem counts as the reason why another one is absent.
Deno.test("a problem that has ended beside another problem begins again", () => {
  const both = node({ node2: STANDBY, witness: OFFLINE });
  assert.equal(beginning("node-standby", both, node({ witness: OFFLINE }), both), 2);
  const standby = node({ node2: STANDBY });
  assert.equal(beginning("node-standby", standby, node({ witness: OFFLINE }), standby), 2);
  const starting = group({ state: "starting" });
  assert.equal(beginning("group-in-transition", starting, DOWN, starting), 2);
});

Deno.test("a restarted agent has time to find its problems again", () => {
  const at = watching();
  const full = node({ node2: { findings: [FULL] } });
  const { since } = at(0, full).problems[0]!;
  at(1, node({ node2: OFFLINE }));
  assert.deepEqual(at(1.1, {}).problems, []);
  assert.equal(at(1.2, full).problems[0]!.since, since);
});

// Breaks when a limit restarts, or expires while the problem cannot be observed.
Deno.test("the time limit of a hidden problem is suspended", () => {
  const at = watching();
  const standby = node({ node2: STANDBY });
  at(0, standby);
  at(200, node({ node2: OFFLINE }));
  const alarms = [300, 339, 340].map((minute) => at(minute, standby).problems.some(isAlarm));
  assert.deepEqual(alarms, [false, false, true]);
});
