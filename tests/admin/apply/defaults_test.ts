/** The monitoring that `init` sets up, and the advice to run `apply`, with real agents. */
import assert from "node:assert/strict";
import type { ClusterHealth } from "../../../src/status/health_types.ts";
import { long } from "../../long.ts";
import { FILE, HARMLESS, LONG_LEASE, setUp, siteTest, WITHOUT_REAL_TIME } from "./site.ts";

/** A script that waits until the output of a command contains `text`, and prints that output. */
const until = (command: string, text: string) =>
  `until out=$(${command} || :); grep -q '${text}' <<<"$out"; do sleep 1; done; echo "$out"`;

// Breaks when a cluster from init reports OK although no client is served.
siteTest("a cluster from init reports a blocked port on its dashboard", async (admin) => {
  for (const host of ["node1", "node2"]) {
    await admin.sh(
      host,
      `printf '%s\\n' 'frontend web' 'mode http' 'timeout client 5s' 'bind :8080' \\
        >/etc/haproxy/haproxy.cfg`,
    );
  }
  await admin.sh(
    "node1",
    `bascule init --server node1=10.88.0.1 --server node2=10.88.0.2 --service haproxy \\
      --witness-node witness=10.88.0.9 --address 10.88.0.3/24 --dashboard 10.88.0.0/24`,
  );
  await admin.edit('/^deadtime/c deadtime = "8s"');
  await admin.apply("applied");
  const status = await admin.sh("node2", until("bascule status", "10.88.0.3:8080 is up"));
  assert.doesNotMatch(status, /Nothing tests/);
  for (const host of ["node1", "node2"]) {
    await admin.sh(host, "ip rule add ipproto 6 sport 8080 blackhole");
  }
  await admin.sh("node2", until("curl -s -m 20 http://10.88.0.9:6940/", "endpoint-down"));
}, { programs: ["haproxy", "curl"] });

// Breaks when apply refuses, or does not repair, a problem for which it is recommended.
long(siteTest)("the remedies that run apply resolve their problems", async (admin) => {
  const follow = async (code: string, option: number) => {
    const health: ClusterHealth = JSON.parse(
      await admin.sh("node1", until("bascule health --json", code)),
    );
    const { remedies } = health.problems.find((each) => each.code === code)!;
    const { node, command } = remedies[option]!.steps[0]!;
    assert.match(command!, /^bascule apply/);
    await admin.sh(node, `${command} --yes --timeout 45s`);
    await admin.sh("node1", until("bascule health", "^OK"));
  };
  const pids = await setUp(admin);
  await admin.edit("$a invalid", "node2");
  await follow("config-invalid", 1);
  await admin.edit(HARMLESS, "node2");
  await follow("config-not-applied", 0);
  for (const [option, kept] of [[0, "7m"], [2, "8m"]] as const) {
    await admin.edit('s/"7m"/"8m"/', "node2");
    await admin.sh("node2", "systemctl restart bascule");
    await follow("config-mismatch", option);
    await admin.sh("node1", `grep '"${kept}"' ${FILE}`);
  }
  await admin.edit(LONG_LEASE);
  await admin.apply("applied");
  await admin.edit(WITHOUT_REAL_TIME);
  await admin.sh("node1", "bascule config push --copy");
  await follow("restart-required", 0);
  assert.equal(await admin.pids(), pids);

  await admin.edit('/^name/c name = "renamed"');
  await admin.refuses(/stop the agents on all nodes, and then run "bascule apply"/);
  for (const host of ["node2", "node1", "witness"]) await admin.sh(host, "systemctl stop bascule");
  await admin.apply("applied");
});
