/** A real Prometheus scrapes a cluster, evaluates the alerting rules and answers the dashboard. */
import assert from "node:assert/strict";
import { METRICS } from "../../../src/status/metrics/text.ts";
import { NUT, Nut } from "../../agent/power/nut.ts";
import { QUERIES } from "../../status/grafana.ts";
import { CLIENT_ADDRESS, type Cluster, VIRTUAL_ADDRESS, withCluster } from "../cluster.ts";
import { e2eTest } from "../network.ts";
import type { Node } from "../node.ts";
import { Prometheus } from "../prometheus.ts";
import { say } from "../restarts.ts";
import { addStores } from "../snapshots.ts";

const APP = '{ kind = "process", name = "app", command = ["sleep", "infinity"] }';
/** The resync is so slow that it is still running when the test ends. */
const TABLES = `[volumes.data.resync]
rate_max = "1MiB"
[status]
listen = "0.0.0.0:6940"
allow = ["${CLIENT_ADDRESS}"]
[power]
ups = "rack@${CLIENT_ADDRESS}"
action = "wait"
[checks.loopback]
interface = "lo"
[groups.web]
# The dashboard listens on all addresses, so it can stand in for a service.
endpoint = "tcp://${VIRTUAL_ADDRESS}:6940"
checks = ["loopback"]
ping = ["${CLIENT_ADDRESS}"]
`;

/** A query that has a result if `condition` holds for exactly that many series. */
const times = (count: number, condition: string) => `count(${condition}) == ${count}`;
const HEALTHY = [
  times(3, 'bascule_health{verdict="OK"} == 1'),
  times(3, "bascule_failover_ready == 1"),
  times(12, "bascule_link_up == 1"),
  times(3, "bascule_endpoint_up == 1"),
];

async function write(node: Node, mebibytes: number): Promise<void> {
  const data = new Uint8Array(2 ** 20).fill(mebibytes);
  const client = await node.nbd();
  try {
    for (let n = 0; n < mebibytes; n++) await client.write(n * data.length, data);
  } finally {
    await client.close();
  }
}

async function healthyCluster({ alpha }: Cluster, prometheus: Prometheus): Promise<void> {
  await prometheus.sees(
    ...HEALTHY,
    times(12, "bascule_link_round_trip_seconds > 0"),
    times(3, 'bascule_problems{code="link-down"} == 0'),
    "min(bascule_ups_charge_ratio) == 1",
    "max(bascule_ups_on_battery) == 0",
    times(2, "bascule_volume_up_to_date == 1"),
    times(2, "bascule_volume_up_to_date"),
    times(2, 'bascule_volume_connection_state{state="Connected"} == 1'),
    times(3, 'bascule_resource_state{instance="alpha", state="running"} == 1'),
  );
  await write(alpha, 4);
  await prometheus.sees('bascule_requests_total{instance="alpha", kind="write"} >= 4');
}

async function linkDown({ network }: Cluster, prometheus: Prometheus): Promise<void> {
  await network.plug("witness", false, [1]);
  await prometheus.sees(
    times(4, 'bascule_link_up{link="1"} == 0'),
    'bascule_link_heartbeats_lost_total{instance="alpha", peer="witness", link="1"} > 5',
    times(3, 'bascule_health{verdict="DEGRADED"} == 1'),
    'bascule_problems{code="link-down"} == 1',
    times(1, 'ALERTS{alertname="BasculeProblem", code="link-down", severity="warning"}'),
  );
  await network.plug("witness", true, [1]);
  await prometheus.sees(...HEALTHY);
}

async function plannedWork({ alpha }: Cluster, prometheus: Prometheus): Promise<void> {
  await say(alpha, "maintenance", "on");
  await prometheus.sees(
    times(3, "bascule_maintenance == 1"),
    times(3, "bascule_failover_ready == 0"),
    'ALERTS{alertname="BasculePlannedWorkUnfinished", code="maintenance"}',
  );
  await say(alpha, "maintenance", "off");
  await say(alpha, "standby", "beta");
  await prometheus.sees(
    times(3, "bascule_maintenance == 0"),
    times(3, 'bascule_node_standby{node="beta"} == 1'),
    times(3, 'bascule_problems{code="node-standby"} == 1'),
    times(3, "bascule_failover_ready == 0"),
  );
  await say(alpha, "unstandby", "beta");
  await prometheus.sees(...HEALTHY);
}

async function resourceRestart({ network }: Cluster, prometheus: Prometheus): Promise<void> {
  for (const pid of await network.pids("alpha")) {
    const name = await Deno.readTextFile(`/proc/${pid}/comm`).catch(() => "");
    if (name === "sleep\n") Deno.kill(pid, "SIGKILL");
  }
  await prometheus.sees(
    'bascule_resource_restarts_total{instance="alpha", resource="process:app"} == 1',
    "sum(bascule_resource_restarts_total) == 1",
    ...HEALTHY,
  );
}

async function failover({ alpha, beta }: Cluster, prometheus: Prometheus): Promise<void> {
  // Let both copies finish before the power cut, because an interrupted one would raise a second
  // alert.
  await prometheus.sees(
    "bascule_backup_newest_timestamp_seconds > 0",
    "bascule_offsite_timestamp_seconds > 0",
  );
  await alpha.powerCut();
  await prometheus.sees(
    times(2, 'bascule_group_running{owner="beta"} == 1'),
    times(2, "bascule_failovers_total == 1"),
    'bascule_last_failover_downtime_seconds{instance="beta"} > 0',
    times(2, "bascule_endpoint_last_outage_seconds > 0"),
    times(2, "bascule_endpoint_availability_ratio < 1"),
    'ALERTS{alertname="BasculeFailover", alertstate="firing"}',
    'ALERTS{alertname="BasculeProblem", code="node-unreachable", subject="alpha"}',
    times(1, 'ALERTS{alertname="BasculeProblem"}'),
  );
  await write(beta, 64);
  await alpha.powerOn();
  await prometheus.sees(
    'bascule_volume_resync_size_bytes{instance="beta"} > 0',
    'bascule_volume_connection_state{instance="alpha", state="SyncTarget"} == 1',
    'bascule_volume_in_sync{instance="witness", node="alpha"} == 0',
  );
}

async function dashboard(prometheus: Prometheus): Promise<void> {
  const scraped = (await prometheus.history('{__name__=~"bascule_.*"}'))
    .map(({ metric }) => metric.__name__!.replace(/^bascule_|_(bucket|sum|count)$/g, ""));
  // This cluster has no shared volume. The test of shared volumes reads their metrics.
  const expected = Object.keys(METRICS).filter((name) => !name.startsWith("attachment_"));
  assert.deepEqual([...new Set(scraped)].sort(), expected.sort());
  for (const { title, query, legend } of QUERIES) {
    const found = await prometheus.history(query);
    // Every query must have had results, except those for a split brain, which this test does not
    // cause.
    assert.equal(found.length > 0, !query.includes("split_brain"), `${title}: ${query}`);
    const names = found.map(({ metric }) =>
      legend.map((label) => metric[label] ?? assert.fail(`${title} has no label ${label}`)).join()
    );
    if (legend.length > 0) assert.equal(new Set(names).size, names.length, `${title}: ${names}`);
  }
}

e2eTest(
  "Prometheus sees a link fail, maintenance, standby, a restart, a failover and a resync",
  ["prometheus", "curl", "/dev/fuse", ...NUT],
  () =>
    withCluster({ resources: [APP] }, async (cluster) => {
      cluster.reconfigure(["[groups.web]\n", TABLES]);
      const daily = `to = "${cluster.network.directory}"\nevery = "24h"`;
      const test = 'test = { every = "24h", command = ["/bin/true"] }';
      addStores(cluster, "[volumes.data.backup]", daily, test, "[volumes.data.offsite]", daily);
      await using ups = new Nut(CLIENT_ADDRESS, 3493, cluster.network.on("client", []));
      await ups.start();
      const prometheus = await Prometheus.start(cluster);
      await cluster.start();
      for (const step of [healthyCluster, linkDown, plannedWork, resourceRestart, failover]) {
        await step(cluster, prometheus);
      }
      await dashboard(prometheus);
    }),
);
