/** The history and the model behind the dashboard. */
import assert from "node:assert/strict";
import { History } from "../../src/status/web/dashboard/history.ts";
import { replicationOf, resourcesOn } from "../../src/status/web/dashboard/model.ts";
import { picture } from "../../src/status/web/dashboard/picture.ts";
import { groupsByNode } from "../../src/status/web/dashboard/groups.ts";
import { volumeItem } from "../../src/status/web/dashboard/volumes.ts";
import { healthOf } from "../../src/status/health/health.ts";
import { statusLines } from "../cli/status_output.ts";
import { viewOf } from "../../src/status/web/dashboard/view.ts";
import { toHtml } from "../../src/status/web/tree.ts";
import { Recorder } from "../../src/status/web/dashboard/recorder.ts";
import { type NodeReport, nodeReport, reportOf } from "../../src/status/web/node_report.ts";
import type { StatusDocument } from "../../src/status/types.ts";
import { DOCUMENT, ENDPOINT, exchangeOf, HEALTHY } from "./fixtures.ts";

const REPORT = reportOf(DOCUMENT, 0);

/** The report of a Primary that has completed `writes` requests of 1000 bytes and 2 ms each. */
function after(at: number, writes: number): NodeReport {
  const write = { requests: writes, bytes: 1000 * writes, microseconds: 2000 * writes };
  const io = { write, read: { requests: 0, bytes: 0, microseconds: 0 } };
  return { ...REPORT, at, volumes: [{ ...REPORT.volumes[0]!, io }] };
}

Deno.test("the history has rates, and gaps where a node was silent or its counters were reset", () => {
  const history = new History();
  const reports = [after(0, 10), after(4000, 50), after(9000, 5), null, after(20_000, 9)];
  for (const [index, report] of [...reports, after(25_000, 9)].entries()) {
    const all = new Map(report === null ? [] : [["node1", report]]);
    history.add(5000 * index, all);
    history.add(5000 * index + 100, all);
  }
  const { age, write, writeMs, readMs, outOfSync, resync } = history.series(26_000);
  assert.deepEqual(age, [26, 21, 16, 11, 6, 1]);
  assert.deepEqual(write, [null, 10_000, null, null, null, 0]);
  assert.deepEqual([writeMs[1], writeMs[5], readMs[1]], [2, null, null]);
  assert.deepEqual([outOfSync[0], resync[0], outOfSync[3]], [3 * 2 ** 30, 2 ** 27, null]);
});

Deno.test("the history covers one hour", () => {
  const history = new History();
  for (let at = 0; at <= 4_000_000; at += 5000) history.add(at, new Map());
  assert.equal(history.series(4_000_000).age[0], 3600);
});

function dashboardOf(document: StatusDocument, reports: [string, NodeReport][]) {
  const log = exchangeOf([]).merged();
  return { ...new Recorder().add({ document, reports, log }, 0), port: null, now: 0 };
}

Deno.test("a node without a replica shows the same replication as the Primary", () => {
  const [volume] = DOCUMENT.volumes;
  const peers = ["node1", "node2"].map((node) => ({ node, disk: "UpToDate", outOfSyncBytes: 0 }));
  const remote = { ...volume!, role: "Unknown", connection: "StandAlone", peers } as const;
  const witness = { ...DOCUMENT, node: "witness", volumes: [remote] };
  const own = replicationOf(dashboardOf(DOCUMENT, [["node1", REPORT]]), volume!);
  assert.deepEqual([own.primary, own.state, own.walk?.what], [
    "node1",
    "resync",
    "resync to node2",
  ]);
  const seen = replicationOf(dashboardOf(witness, [["node1", REPORT]]), remote);
  assert.deepEqual({ ...seen, volume }, own);
  // An older agent sends no report. The volume must not appear to be in sync because of that.
  const blind = replicationOf(dashboardOf(witness, []), remote);
  assert.deepEqual([blind.primary, blind.tone === "good"], ["node1", false]);
});

Deno.test("a resync whose source has died is not shown as running", () => {
  const nodes = DOCUMENT.nodes.map((node) =>
    node.name === "node2" ? { ...node, state: "offline" as const } : node
  );
  const dashboard = dashboardOf({ ...DOCUMENT, nodes }, [["node1", REPORT]]);
  const { state, walk } = replicationOf(dashboard, DOCUMENT.volumes[0]!);
  assert.deepEqual([state, walk], ["not connected", null]);
});

Deno.test("the resource states of a node with another configuration are not shown", () => {
  const dashboard = dashboardOf(DOCUMENT, [["node2", REPORT]]);
  const [node, group] = [DOCUMENT.nodes[1]!, DOCUMENT.groups[0]!];
  assert.deepEqual(resourcesOn(dashboard, node, group), ["running", "suspended"]);
  assert.equal(resourcesOn(dashboard, { ...node, sameConfig: false }, group), null);
});

Deno.test("a link that the reporting node does not have is not shown as down", () => {
  const links = [{ address: "udp://a:1", up: true }, { address: "udp://b:1", up: false }];
  const shown = (own: number) => {
    const nodes = HEALTHY.nodes.map((node) => ({
      ...node,
      links: node.name === "witness" ? links.slice(0, own) : links,
    }));
    const document = { ...HEALTHY, node: "witness", nodes };
    const dashboard = dashboardOf(document, []);
    const sections = [picture(dashboard, []), groupsByNode(dashboard, healthOf(document))];
    return [...sections.map(toHtml), statusLines(document).join("\n")];
  };
  for (const text of shown(1)) assert.doesNotMatch(text, /link error|1 of 2/);
  for (const text of shown(2)) assert.match(text, /link error|1 of 2/);
  assert.match(shown(1)[0]!, /not measured/);
});

Deno.test("a volume shows the snapshots, backups and off-site copy that a node reports", () => {
  const store = { snapshots: [], usedBytes: 0, sizeBytes: 1 << 20, droppedTotal: 0 };
  const offsite = { newestAt: 1000, running: false, overdue: false, damaged: [] };
  const backup = { ...offsite, newestAt: null, failure: "ssh://secret" };
  const volume = DOCUMENT.volumes[0]!;
  const sent = reportOf({ ...DOCUMENT, volumes: [{ ...volume, store, backup, offsite }] }, 0);
  assert.doesNotMatch(JSON.stringify(sent), /secret/);
  const dashboard = {
    ...dashboardOf(DOCUMENT, [["node2", nodeReport(sent, "report")]]),
    now: 31_000,
  };
  assert.match(
    toHtml(volumeItem(dashboard, replicationOf(dashboard, volume))),
    /node2: 0 snapshots.*no backup yet, last attempt failed.*off-site copy is 30 s old/,
  );
});

Deno.test("the outages of an endpoint are entries of the timeline, in the time zone of the page", () => {
  const document = { ...HEALTHY, groups: [{ ...HEALTHY.groups[0]!, endpoint: ENDPOINT }] };
  const html = toHtml(viewOf(dashboardOf(document, [])).view);
  assert.match(html, /Availability .*\d\d:\d\d:\d\d UTC<.*Group web \w+( been)? down for 2/);
});

Deno.test("no resource of a frozen group is shown as running", () => {
  const shown = (state: "running" | "frozen") => {
    const document = { ...HEALTHY, groups: [{ ...HEALTHY.groups[0]!, state }] };
    const dashboard = dashboardOf(document, [["node1", reportOf(document, 0)]]);
    return toHtml(groupsByNode(dashboard, healthOf(document))).match(/<li .*?<\/li>/g)!;
  };
  for (const item of shown("running")) assert.match(item, /"good".*running/);
  for (const item of shown("frozen")) assert.match(item, /"error".*frozen/);
});

// Breaks when the page shows the group's record, which stays "running" in maintenance mode.
Deno.test("a group whose service has failed is not green", () => {
  const web = HEALTHY.groups[0]!;
  const resources = web.resources.map((each) => ({ ...each, state: "failed" as const }));
  const document = { ...HEALTHY, maintenance: true, groups: [{ ...web, resources }] };
  const html = toHtml(viewOf(dashboardOf(document, [])).view);
  assert.match(html, /class="node error active".*?not serving/);
  assert.match(html, /class="group error".*?not serving/);
  assert.match(html, /maintenance \(planned\)/);
});

Deno.test("a group that cannot fail over does not hide that another is untested", () => {
  const failover = [
    { group: "solo", ready: false, reason: null, stoppedBy: [] },
    { group: "web", ready: true, reason: null, stoppedBy: [], untested: ["node2"] },
  ];
  const document = { ...HEALTHY, health: { ...healthOf(HEALTHY), failover } };
  const html = toHtml(viewOf(dashboardOf(document, [])).view);
  assert.match(html, /not possible for solo\. Failover is untested for web\./);
});
