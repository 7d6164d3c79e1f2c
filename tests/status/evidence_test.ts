/** What the nodes record by running a group, and how the forecast, the status and the dashboard show it. */
import assert from "node:assert/strict";
import {
  canConfirm,
  hasServed,
  isWarmingUp,
  missingEvidence,
} from "../../src/admin/drill/confirmation.ts";
import { sightOf } from "../../src/admin/switchover.ts";
import { statusLines } from "../../src/cli/inspect/status_table.ts";
import { evidenceDigest, ServiceRecords } from "../../src/status/evidence/records.ts";
import { MISMATCH_AFTER } from "../../src/status/evidence/trial.ts";
import { drillBlockers } from "../../src/status/health/drill_checks.ts";
import { healthOf } from "../../src/status/health/health.ts";
import type { NodeStatus } from "../../src/status/types.ts";
import { publicStatus, withDetails } from "../../src/status/web/public_status.ts";
import { Cluster, configWith, NODES, URL_KEY } from "./evidence_cluster.ts";
import { ENDPOINT } from "./fixtures.ts";

/** The group has served from node1, has visited node2 with this result, and is back on node1. */
function afterVisit(status: number | null, ms = 1000): Cluster {
  const cluster = new Cluster();
  cluster.run(1000, 200);
  cluster.move("node2");
  cluster.run(ms, status);
  cluster.move("node1");
  cluster.run(1000, 200);
  return cluster;
}

Deno.test("a node is untested until the group has served from it, and the verdict stays OK", () => {
  const cluster = new Cluster();
  cluster.run(60_000, 200);
  assert.equal(cluster.summary(), "OK untested");
  assert.match(cluster.text(), /^web is untested on node2\. To test it, run "bascule drill web"$/m);
  const { ready, doubt } = healthOf(cluster.document()).failover[0]!;
  assert.deepEqual([ready, doubt], [true, undefined]);

  const tested = afterVisit(200);
  assert.equal(tested.summary(), "OK yes");
  assert.match(tested.text(), /^web last served from node2 at 1970-01-01 00:00 UTC$/m);
});

Deno.test("the drill is suggested only if it would accept the group and prove something", () => {
  const cluster = new Cluster();
  cluster.run(1000, 200);
  const { nodes, ...rest } = cluster.document("node1");
  const links = [...nodes[2]!.links, { address: "udp://198.51.100.9:6940", up: false }];
  const degraded = { ...rest, nodes: nodes.with(2, { ...nodes[2]!, links }) };
  assert.match(statusLines(degraded, healthOf(degraded)).join("\n"), /^web is untested on node2$/m);

  cluster.older = "node2";
  cluster.run(1000, 200);
  assert.equal(cluster.summary(), "OK untested");
  assert.doesNotMatch(cluster.text(), /drill/);
});

// Breaks when the last answer of the previous node is credited to the next one.
Deno.test("an answer from an earlier epoch is no evidence", () => {
  const cluster = new Cluster();
  cluster.run(1000, 200);
  cluster.move("node2");
  cluster.run(3000, 200, 1);
  cluster.move("node1");
  cluster.run(1000, 200);
  assert.equal(cluster.summary(), "OK untested");
});

Deno.test("a different answer or none is a problem until the group has served from the node", () => {
  const { different, unanswered } = MISMATCH_AFTER;
  for (const [status, ms] of [[403, different], [500, different], [null, unanswered]] as const) {
    // A service may need a moment to start.
    assert.equal(afterVisit(status, ms - 1000).summary(), "OK untested");
    const cluster = afterVisit(status, ms);
    assert.equal(cluster.summary(), "DEGRADED uncertain endpoint-differs:web:node2");
    assert.deepEqual(healthOf(cluster.document()).problems[0]!.details, [
      status === null
        ? "On node2, the requests failed: the connection was refused"
        : `On node2, the result was HTTP status ${status}`,
      "On node1, the result was HTTP status 200",
    ]);
    const document = cluster.document();
    assert.equal(healthOf(document).failover[0]!.ready, true);
    assert.deepEqual(drillBlockers(document, document.groups[0]!), []);
    const reported = { ...document, health: healthOf(document) };
    assert.deepEqual(withDetails(publicStatus(reported)), reported);

    for (const node of NODES) cluster.restart(node);
    cluster.run(1000, 200);
    assert.equal(cluster.summary(), "DEGRADED uncertain endpoint-differs:web:node2");
    cluster.move("node2");
    cluster.run(1000, 200);
    assert.equal(cluster.summary(), "OK yes");
  }
});

Deno.test("a service that was slow to answer on its first node gets more time on the next", () => {
  const cluster = new Cluster();
  cluster.run(30_000, null);
  cluster.run(2000, 200);
  cluster.restart("node1");
  cluster.run(2000, 200);
  cluster.move("node2");
  const mismatch = () => cluster.document().groups[0]!.evidence![1]!.mismatch;
  cluster.run(55_000, null);
  assert.equal(mismatch(), undefined);
  cluster.run(10_000, null);
  assert.equal(mismatch()?.unanswered, true);
});

Deno.test("a mismatch quotes the log of a service that keeps running, from its first report on", async () => {
  for (
    const [status, limit] of [[500, MISMATCH_AFTER.different], [null, MISMATCH_AFTER.unanswered]]
  ) {
    const cluster = new Cluster();
    cluster.run(2000, 200);
    cluster.move("node2");
    cluster.output = ["zone example/IN: loading failed: file not found", "running"];
    const mismatch = () => cluster.document().groups[0]!.evidence![1]!.mismatch;
    cluster.run(limit! - 2000, status!);
    await Promise.resolve();
    assert.equal(mismatch(), undefined);
    cluster.run(2000, status!);
    assert.deepEqual(mismatch()!.output, cluster.output);
  }
});

Deno.test("after a failover, the answer is compared with that of the failed node", () => {
  const cluster = afterVisit(200);
  cluster.offline = "node1";
  cluster.restart("node2");
  cluster.move("node2");
  cluster.run(MISMATCH_AFTER.different, 403);
  assert.match(cluster.summary(), /endpoint-differs:web:node2/);
});

// Breaks when a new login page or a later outage is blamed on a node.
Deno.test("an answer that changes while the group stays on its node becomes the expected one", () => {
  const cluster = afterVisit(200);
  cluster.run(60_000, null);
  cluster.run(60_000, 302);
  cluster.move("node2");
  cluster.run(60_000, 302);
  assert.equal(cluster.summary(), "OK yes");
});

Deno.test("a node may repeat its own last answer, unless that was a refusal", () => {
  const afterChange = (before: number, after: number) => {
    const cluster = new Cluster();
    cluster.run(1000, before);
    cluster.move("node2");
    cluster.run(1000, before);
    cluster.run(1000, after);
    cluster.move("node1");
    cluster.run(MISMATCH_AFTER.different, before);
    return cluster.summary();
  };
  assert.equal(afterChange(200, 403), "OK untested");
  assert.equal(afterChange(403, 200), "DEGRADED yes endpoint-differs:web:node1");
});

// Breaks when an endpoint that no other node can reach changes the verdict of an upgraded cluster.
Deno.test("without an answer from any node, there is neither evidence nor a mismatch", () => {
  const cluster = new Cluster();
  cluster.run(60_000, null);
  cluster.move("node2");
  cluster.run(60_000, null);
  assert.deepEqual(cluster.document().groups[0]!.evidence, [{ node: "node1" }, { node: "node2" }]);
});

Deno.test("evidence survives restarts and other edits, but not new resources or a reinstallation", () => {
  const after = (change: (cluster: Cluster) => void) => {
    const cluster = afterVisit(200);
    change(cluster);
    cluster.run(1000, 200);
    return cluster.summary();
  };
  assert.equal(after((it) => NODES.forEach((node) => it.restart(node))), "OK yes");
  assert.equal(after((it) => it.push(configWith(`${URL_KEY}\nprefer = ["node2"]`))), "OK yes");
  assert.equal(after((it) => it.push(configWith(URL_KEY, "systemd:other"))), "OK untested");
  assert.equal(after((it) => it.push(configWith(URL_KEY.replace('/"', '/a"')))), "OK untested");
  assert.equal(after((it) => it.restart("node2", {})), "OK untested");
  // The state directory has been restored to a new machine.
  assert.equal(after((it) => it.restart("node2", undefined, "spare")), "OK untested");
});

/** The time at which the group last served from node1, as each agent has it. */
function timesOfNode1(cluster: Cluster): unknown[] {
  const timeOn = (node: string) => cluster.document(node).groups[0]!.evidence![0]!.at;
  return [...new Set(NODES.map(timeOn))];
}

// Breaks when the stored record of a returning node replaces the later copies of the other nodes.
Deno.test("after a power failure, all nodes have the time at which the group last served", () => {
  const afterReturn = (isReinstalled: boolean) => {
    const cluster = new Cluster();
    cluster.run(1000, 200);
    const stored = cluster.agents.get("node1")!.stored;
    cluster.run(180_000, 200);
    cluster.offline = "node1";
    cluster.move("node2");
    cluster.run(60_000, 200);
    cluster.offline = "";
    cluster.restart("node1", isReinstalled ? {} : stored);
    cluster.run(1000, 200);
    return cluster;
  };
  const returned = afterReturn(false);
  assert.deepEqual(timesOfNode1(returned), ["1970-01-01T00:03:02.000Z"]);
  // The correction is sent only as long as it is needed, and the machine is never named.
  const keys = returned.agents.get("node2")!.page().flatMap(Object.keys);
  assert.deepEqual(keys, ["group", "digest", "at", "epoch", "answers"]);
  assert.deepEqual(timesOfNode1(afterReturn(true)), [undefined]);
});

Deno.test("a time in the future gives way to the record of a corrected clock", () => {
  const records = new Cluster().agents.get("witness")!;
  const digest = evidenceDigest(configWith(URL_KEY).groups[0]!);
  for (const at of [9e12, 5000]) {
    records.hear("node1", [{ group: "web", digest, epoch: 1, at }], {}, 6000);
  }
  assert.equal(records.stored.node1![0]!.at, 5000);
});

/** The group has a TCP endpoint, and has just begun to accept connections on node2. */
function withOpenPort(keys: string): Cluster {
  const url = "tcp://192.0.2.3:143";
  const service = `{ kind = "systemd", unit = "web"${keys} }`;
  const cluster = new Cluster(configWith(`endpoint = "${url}"`, service));
  const resources = cluster.config.groups[0]!.resources
    .map(({ id, kind }) => ({ id, kind, state: "running" as const }));
  cluster.group = { ...cluster.group, resources, endpoint: { ...ENDPOINT, url } };
  cluster.run(1000, 200);
  cluster.move("node2");
  cluster.run(1000, 200);
  return cluster;
}

const awaitedOn = (cluster: Cluster) => missingEvidence(cluster.document().groups[0]!, "node2");

Deno.test("an open port shows only that the service has started", () => {
  // A drill does not wait for a test that needs no answer, or that runs rarely.
  const rare = ', health = ["login"], monitor_interval = "10m"';
  for (const keys of ["", ', health = "tcp://192.0.2.3:143"', rare]) {
    const cluster = withOpenPort(keys);
    assert.equal(awaitedOn(cluster), null);
    cluster.move("node1");
    cluster.run(1000, 200);
    assert.equal(cluster.summary(), "OK only started");
    assert.match(
      cluster.text(),
      /^web last ran on node2 at .*\. Only a TCP connection was tested$/m,
    );
    const { served, untested } = healthOf(cluster.document()).failover[0]!;
    assert.deepEqual([served!.map(Object.keys), untested], [[["node", "at"]], undefined]);
  }
});

Deno.test("a health command counts as served once it has passed on the node", () => {
  const afterVisit = (passes: boolean) => {
    const cluster = withOpenPort(', health = ["login"]');
    assert.match(awaitedOn(cluster)!, /its health test has not passed/);
    const { resources } = cluster.group;
    const tested = resources.with(0, { ...resources[0]!, healthPassed: passes });
    cluster.group = { ...cluster.group, resources: tested };
    cluster.run(1000, 200);
    // A restarted agent has no result yet.
    cluster.group = { ...cluster.group, resources };
    cluster.restart("node2");
    cluster.run(1000, 200);
    assert.equal(awaitedOn(cluster) === null, passes);
    cluster.move("node1");
    cluster.run(1000, 200);
    return cluster.summary();
  };
  assert.equal(afterVisit(true), "OK yes");
  assert.equal(afterVisit(false), "OK only started");
});

// Breaks when a drill gives a service less time for its first answer than its own node does.
Deno.test("a service is warming up only while its node reports that it is starting", () => {
  const isWarming = (cluster: Cluster, code: string, node = "node2") => {
    const document = cluster.document();
    const findings = [{ code, name: "web", detail: "" }];
    const nodes = document.nodes.map((each) => each.name === node ? { ...each, findings } : each);
    return isWarmingUp({ ...document, nodes }, document.groups[0]!);
  };
  const cluster = withOpenPort(', health = ["login"]');
  assert.ok(isWarming(cluster, "group-in-transition"));
  assert.ok(!isWarming(cluster, "group-in-transition", "node1"));
  assert.ok(!isWarming(cluster, "group-interrupted"));
  assert.ok(!isWarming(withOpenPort(""), "group-in-transition"));
});

Deno.test("the status lists past outages only beside a problem", () => {
  assert.match(afterVisit(200).text(), /\(1 outage, /);
  assert.doesNotMatch(afterVisit(200).text(), /outage at/);
  assert.match(afterVisit(403, MISMATCH_AFTER.different).text(), /^web: outage at 1970/m);
});

Deno.test("a node on which the group has failed is untested after the cleanup", () => {
  const cluster = afterVisit(200);
  cluster.group = { ...cluster.group, failed: { node2: "systemd:web0 did not start" } };
  cluster.run(1000, 200);
  cluster.group = { ...cluster.group, failed: {} };
  cluster.run(1000, 200);
  assert.equal(cluster.summary(), "OK untested");
});

// Breaks when a unit that exits at once counts as started, because its first health check is still to come.
Deno.test("a group without an endpoint must outlast its first health check", () => {
  const visit = (ms: number, config = configWith("")) => {
    const cluster = new Cluster(config);
    cluster.move("node2");
    cluster.run(ms, null);
    cluster.move("node1");
    return cluster;
  };
  assert.equal(visit(5000).summary(), "OK untested");
  assert.equal(visit(6000).summary(), "OK only started");
  // A process needs no health check, because its exit is noticed at once.
  const unchecked = configWith("");
  const groups = unchecked.groups.map((group) => ({
    ...group,
    resources: group.resources.map((each) => ({ ...each, monitorInterval: 0 })),
  }));
  assert.equal(visit(2000, { ...unchecked, groups }).summary(), "OK untested");
  assert.equal(visit(3000, { ...unchecked, groups }).summary(), "OK only started");
  assert.match(visit(6000).text(), /web last ran on node2 at .* UTC\. Only its start was tested/);
});

Deno.test("a heartbeat carries few records, and each record gets its turn", () => {
  const names = Array.from({ length: 10 }, (_, at) => `group${at}`);
  const records = new ServiceRecords("node1", {});
  records.follow(configWith("", "systemd:web", names));
  const pages = [records.page(), records.page(), records.page()];
  assert.deepEqual(pages.map(({ length }) => length), [4, 4, 4]);
  assert.deepEqual([...new Set(pages.flat().map(({ group }) => group))], names);
});

Deno.test("a refusal is no evidence beside a normal answer, and never makes that answer wrong", () => {
  const cluster = new Cluster();
  cluster.run(2000, 403);
  cluster.move("node2");
  cluster.run(2 * MISMATCH_AFTER.different, 200);
  assert.equal(cluster.summary(), "OK untested");
  cluster.move("node1");
  cluster.run(2 * MISMATCH_AFTER.different, 403);
  assert.equal(cluster.summary(), "DEGRADED yes endpoint-differs:web:node1");
  // A drill is the way to end this problem, so it must wait for the other node's answer.
  assert.ok(canConfirm(cluster.document().groups[0]!, "node2"));
});

Deno.test("an earlier start on a node does not shorten the test of the next one", () => {
  const cluster = new Cluster(configWith(""));
  cluster.run(40_000, null);
  cluster.move("node2");
  cluster.run(40_000, null);
  cluster.move("node1");
  cluster.run(1000, null);
  assert.ok(!hasServed(cluster.document().groups[0]!, "node1"));
  cluster.run(40_000, null);
  assert.ok(hasServed(cluster.document().groups[0]!, "node1"));
});

Deno.test("a planned move waits until the group serves, and fails if the group fails after its start", () => {
  const cluster = new Cluster();
  cluster.run(2000, 200);
  // The group has only just arrived, so its evidence is from an earlier epoch.
  cluster.move("node1");
  cluster.run(0, null);
  const before = cluster.document();
  const look = (change: Partial<NodeStatus> = {}, type: "move" | "standby" = "standby") => {
    const now = cluster.document();
    const nodes = now.nodes.with(0, { ...now.nodes[0]!, state: "standby", ...change });
    const { failed, isSettled, warnings } = sightOf(before, { ...now, nodes }, "node1", type);
    return [failed?.name, isSettled, warnings.length];
  };
  cluster.move("node2");
  assert.deepEqual(look(), [undefined, false, 0]);
  cluster.run(2 * MISMATCH_AFTER.unanswered, null);
  assert.deepEqual(look(), [undefined, true, 1]);
  cluster.run(2000, 200);
  assert.deepEqual(look(), [undefined, true, 0]);
  const candidates = cluster.group.candidates!.map((each) => {
    const code = each.node === "node1" ? "standby" as const : "banned" as const;
    return { ...each, against: code, objection: { code } };
  });
  const failures = { node2: { reason: "it exited", count: 1 } };
  const serving = cluster.group = { ...cluster.group, failed: { node2: "it exited" }, failures };
  cluster.group = { ...serving, state: "failed", candidates };
  assert.equal(look()[0], "web");
  assert.equal(look({ stopping: true })[0], undefined);
  // The group may have failed over again between two looks.
  cluster.group = serving;
  cluster.move("node1");
  assert.equal(look({ state: "online" }, "move")[0], "web");
  // The node of the command may not have heard yet that the group had finished its start.
  const starting = { ...before, groups: [{ ...before.groups[0]!, state: "starting" as const }] };
  assert.equal(sightOf(starting, cluster.document(), "node1", "move").failed?.name, "web");
});
