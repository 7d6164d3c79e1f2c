/** What the nodes record by running a group, and how the forecast, the status and the dashboard show it. */
import assert from "node:assert/strict";
import { canConfirm, hasServed } from "../../src/admin/drill/confirmation.ts";
import { sightOf } from "../../src/admin/switchover.ts";
import { statusLines } from "../../src/cli/inspect/status_table.ts";
import type { Config } from "../../src/config/types.ts";
import { ServiceRecords } from "../../src/status/evidence/records.ts";
import { MISMATCH_AFTER } from "../../src/status/evidence/trial.ts";
import { drillBlockers } from "../../src/status/health/drill_checks.ts";
import { healthOf } from "../../src/status/health/health.ts";
import type { GroupStatus, NodeStatus, StatusDocument } from "../../src/status/types.ts";
import { publicStatus, withDetails } from "../../src/status/web/public_status.ts";
import { serviceRecord } from "../../src/wire/network_shapes.ts";
import { list } from "../../src/wire/shape.ts";
import { configOf } from "../config/sample.ts";
import { ENDPOINT, HEALTHY } from "./fixtures.ts";

const NODES = ["node1", "node2", "witness"];
const URL_KEY = 'endpoint = "http://192.0.2.3/"';

function configWith(keys: string, service = "systemd:web", groups = ["web"]): Config {
  const nodes = NODES.map((name, at) =>
    `[nodes.${name}]\nwitness = ${at === 2}\nlinks = ["udp://192.0.2.${at + 5}:6940"]`
  );
  const tables = groups.map((name, at) =>
    `[groups.${name}]\n${keys}\nresources = ["${service}${at}", "ip:192.0.2.${3 + 10 * at}/24"]`
  );
  return configOf(['[cluster]\nname = "web"', ...nodes, ...tables].join("\n"));
}

/** Three agents that exchange their records once a second. */
class Cluster {
  readonly agents = new Map<string, ServiceRecords>();
  group: GroupStatus = { ...HEALTHY.groups[0]!, epoch: 1 };
  offline = "";
  /** The agent that sends no records, like version 0.5.0. */
  older = "";
  /** What the running service has logged. */
  output: string[] = [];
  #now = 0;

  constructor(public config = configWith(URL_KEY)) {
    for (const node of NODES) this.restart(node);
    if (config.groups[0]!.endpoint) this.group = { ...this.group, endpoint: ENDPOINT };
  }

  restart(node: string, stored = this.agents.get(node)?.stored ?? {}): void {
    const agent = new ServiceRecords(node, JSON.parse(JSON.stringify(stored)));
    agent.follow(this.config);
    this.agents.set(node, agent);
  }

  push(config: Config): void {
    this.config = config;
    for (const agent of this.agents.values()) agent.follow(config);
  }

  move(owner: string): void {
    this.group = { ...this.group, owner, epoch: this.group.epoch! + 1 };
  }

  /** Lets time pass while the other nodes get an HTTP status, or no answer. */
  run(ms: number, status: number | null, epoch = this.group.epoch!): void {
    const answer = status === null
      ? undefined
      : { epoch, text: `HTTP status ${status}`, served: status < 500, refused: status >= 400 };
    const observers = NODES.filter((node) => node !== this.group.owner);
    const result = answer?.served
      ? { state: "up" } as const
      : { state: "down", failure: "the connection was refused" } as const;
    if (this.group.endpoint) {
      this.group = { ...this.group, endpoint: { ...ENDPOINT, observers, ...result } };
    }
    const online = [...this.agents].filter(([node]) => node !== this.offline);
    for (const end = this.#now + ms; this.#now <= end; this.#now += 1000) {
      this.#exchange(online, observers, answer);
      const outputOf = () => Promise.resolve(this.output);
      const surroundings = { now: this.#now, wall: this.#now, outputOf };
      for (const [node, agent] of online) agent.observe(this.document(node), surroundings);
      this.#exchange(online, observers, answer);
    }
  }

  document(node = "witness"): StatusDocument {
    const nodes = HEALTHY.nodes.map((each) =>
      each.name === this.offline ? { ...each, state: "offline" as const } : each
    );
    const document = { ...HEALTHY, node, nodes, volumes: [], groups: [this.group] };
    return this.agents.get(node)!.described(document);
  }

  /** The verdict, the column CAN FAIL OVER, and the ids of the problems. */
  summary(): string {
    const health = healthOf(this.document());
    const word = /^web +node\d +running +(\w+)$/m.exec(this.text())![1];
    return [health.verdict, word, ...health.problems.map(({ id }) => id)].join(" ");
  }

  text(): string {
    return statusLines(this.document(), healthOf(this.document())).join("\n").replace(/\n +/g, " ");
  }

  #exchange(
    online: readonly [string, ServiceRecords][],
    observers: readonly string[],
    answer: { epoch: number; text: string; served: boolean } | undefined,
  ): void {
    for (const [sender, agent] of online) {
      const records = sender === this.older ? undefined : list(serviceRecord)(agent.page(), "");
      const web = { spans: [], ...(answer && observers.includes(sender) && { answer }) };
      for (const [node, other] of online) if (node !== sender) other.hear(sender, records, { web });
    }
  }
}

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
  assert.equal(visit(6000).summary(), "OK yes");
  // A process needs no health check, because its exit is noticed at once.
  const unchecked = configWith("");
  const groups = unchecked.groups.map((group) => ({
    ...group,
    resources: group.resources.map((each) => ({ ...each, monitorInterval: 0 })),
  }));
  assert.equal(visit(2000, { ...unchecked, groups }).summary(), "OK untested");
  assert.equal(visit(3000, { ...unchecked, groups }).summary(), "OK yes");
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
