/** The health, the dashboard, the metrics and the drill of a shared volume. */
import assert from "node:assert/strict";
import type { AttachmentStatus } from "../../src/attachment/types.ts";
import {
  drillBlockers,
  pendingAfterMove,
  restartedUsers,
} from "../../src/status/health/drill_checks.ts";
import { whyNoUnmount } from "../../src/status/health/command_forecast.ts";
import { healthOf } from "../../src/status/health/health.ts";
import { metricsText } from "../../src/status/metrics/text.ts";
import type { GroupStatus, StatusDocument } from "../../src/status/types.ts";
import { replicationOf } from "../../src/status/web/dashboard/model.ts";
import { Recorder } from "../../src/status/web/dashboard/recorder.ts";
import { volumeItem } from "../../src/status/web/dashboard/volumes.ts";
import { nodeReport, reportOf } from "../../src/status/web/node_report.ts";
import { toHtml } from "../../src/status/web/tree.ts";
import { exchangeOf, HEALTHY } from "./fixtures.ts";

const NODES = ["node1", "node2"];

function group(name: string, kind: "volume" | "attachment", nodes: string[]): GroupStatus {
  const candidates = nodes.map((node) => ({ node, against: null, reaches: 0, of: 0 }));
  return {
    name,
    owner: nodes[0]!,
    epoch: 1,
    state: "running",
    resources: [{ id: `${kind}:data`, kind, state: "running" }],
    candidates,
  };
}

/** The status on node1, which has the Primary. */
function documentWith(states: AttachmentStatus["state"][] = [], upToDate = NODES): StatusDocument {
  const attachments = NODES.map((node, index) => (
    { group: `web@${node}`, node, epoch: 1, state: states[index] ?? "attached", waiting: index }
  ));
  return {
    ...HEALTHY,
    volumes: [{ ...HEALTHY.volumes[0]!, upToDate, shared: { primary: "node1", attachments } }],
    groups: [
      ...NODES.map((node) => ({
        ...group(`web@${node}`, "attachment", [node]),
        instanceOf: "web",
      })),
      group("@data", "volume", NODES),
    ],
  };
}

const SILENT = documentWith(["attached", "unresponsive"]);

Deno.test("an attachment that is not attached is a problem of the groups that wait for it", () => {
  const problems = (document: StatusDocument) =>
    healthOf(document).problems.map(({ id, stops }) => [id, stops]);
  assert.deepEqual(problems(documentWith()), []);
  assert.deepEqual(problems(SILENT), [["attachment-unresponsive:data:node2", [
    "web@node1",
    "web@node2",
  ]]]);
  assert.deepEqual(problems(documentWith(["connecting"])), [["attachment-disconnected:data:node1", [
    "web@node1",
  ]]]);
});

Deno.test("a group survives a failure only if its shared volume does", () => {
  assert.deepEqual(healthOf(documentWith()).failover[0]!.stoppedBy, []);
  const [first, second] = healthOf(documentWith([], ["node1"])).failover;
  assert.equal(first!.reason, "volume data would have no Primary");
  assert.ok(second!.stoppedBy.some(({ kind, node }) => kind === "disk" && node === "node1"));
});

/** Both nodes report blocked locks. */
function withBlockedLocks(upToDate: string[]): StatusDocument {
  const document = documentWith([], upToDate);
  const [own, ...others] = document.groups;
  const mount = {
    id: "mount:/srv",
    kind: "mount",
    state: "running",
    blocked: "no answer",
  } as const;
  const findings = [{ code: "locks-blocked", name: "web@node2", detail: "no answer" }];
  return {
    ...document,
    nodes: document.nodes.map((node) => node.name === "node2" ? { ...node, findings } : node),
    groups: [{ ...own!, resources: [...own!.resources, mount] }, ...others],
  };
}

Deno.test("the remedy for blocked locks never powers off the only up-to-date replica", () => {
  const victims = (upToDate: string[]) =>
    new Set(
      healthOf(withBlockedLocks(upToDate)).problems.filter(({ code }) => code === "locks-blocked")
        .map(({ remedies }) => remedies[1]!.steps[0]!.node),
    );
  assert.deepEqual(victims(NODES), new Set(["node2"]));
  assert.deepEqual(victims(["node1"]), new Set(["node2"]));
  assert.deepEqual(victims(["node2"]), new Set(["node1"]));
});

Deno.test("a shutdown is refused only if it includes a node whose locks are blocked", () => {
  const blocked = withBlockedLocks(NODES);
  assert.match(whyNoUnmount(blocked, false)!, /blocked on node1/);
  const onWitness = { ...blocked, node: "witness", groups: documentWith().groups };
  assert.equal(whyNoUnmount(onWitness, false), null);
  assert.match(whyNoUnmount(onWitness, true)!, /blocked on node2/);
});

Deno.test("the dashboard shows the attachments that the Primary reports", () => {
  const report = nodeReport(JSON.parse(JSON.stringify(reportOf(SILENT, 0))), "");
  const document = { ...documentWith(), node: "node2" };
  const input = { document, reports: [["node1", report] as const], log: exchangeOf([]).merged() };
  const dashboard = { ...new Recorder().add(input, 0), port: null, now: 0 };
  const replication = { ...replicationOf(dashboard, document.volumes[0]!), primary: "node1" };
  assert.match(
    toHtml(volumeItem(dashboard, replication)),
    /on node1 .*good">attached.*on node2 .*error">unresponsive/,
  );
});

Deno.test("each attachment has metrics", () => {
  const text = metricsText(SILENT);
  assert.match(
    text,
    /attachment_up\{volume="data",group="web@node1",node="node1"\} 1\n.*node2"\} 0/,
  );
  assert.match(text, /attachment_waiting_requests\{.*node2"\} 1/);
});

Deno.test("a drill of a Primary requires that its users stay attached and keep running", () => {
  const healthy = documentWith();
  assert.deepEqual(drillBlockers(healthy, healthy.groups[2]!), []);
  const expected = ["the attachment of volume data on node2 is unresponsive"];
  assert.deepEqual(drillBlockers(SILENT, SILENT.groups[2]!), expected);
  assert.deepEqual(pendingAfterMove(SILENT, "@data", "node1"), expected);
  const groups = healthy.groups.map((each, index) => ({ ...each, epoch: 1 + index }));
  assert.deepEqual(restartedUsers(healthy, { ...healthy, groups }, "@data"), ["web@node2"]);
});

Deno.test("a blocked Primary is reported instead of its disconnected attachments", () => {
  const document = documentWith(["connecting"]);
  const volumes = document.volumes.map((each) => (
    { ...each, shared: { ...each.shared!, blocked: true } }
  ));
  const { problems } = healthOf({ ...document, volumes });
  assert.deepEqual(problems.map(({ id }) => id), ["primary-blocked:data:node1"]);
});
