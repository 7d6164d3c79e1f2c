/** Real agents inspect their machines, and share the acknowledgements of what they find. */
import assert from "node:assert/strict";
import { setUp, siteTest } from "../../admin/apply/site.ts";
import { long } from "../../long.ts";
import { until as poll } from "../../wait.ts";
import { type Cluster, LONG_DEADTIME, VIRTUAL_ADDRESS, withCluster } from "../cluster.ts";
import { e2eTest, must } from "../network.ts";

/** A finding needs two inspections, which have a low priority and may each take two minutes. */
const PATIENCE = { timeout: 300_000, interval: 200 };

/** Waits until every node reports `count` problems with this code and severity. */
async function reported(cluster: Cluster, code: string, count = 1, severity = "warning") {
  for (const node of cluster.nodes) {
    await poll(`${node.name} has ${count} ${severity} ${code}`, async () => {
      const { problems } = (await node.status())?.health ?? {};
      return problems?.filter((it) => it.code === code && it.severity === severity).length ===
        count;
    }, PATIENCE);
  }
}

const OPTIONS = { sizeMiB: 8, deadtime: LONG_DEADTIME };

e2eTest(
  "faults of a machine become problems, which can be acknowledged",
  [],
  () =>
    withCluster(
      { ...OPTIONS, cluster: ['alert = { command = ["/no/alert"] }'] },
      async (cluster) => {
        const { alpha, witness, network } = cluster;
        alpha.inspectionInterval = "6s";
        await Deno.mkdir(alpha.state, { recursive: true });
        await Deno.writeTextFile(`${alpha.state}/revisions`, "");
        await cluster.start();
        await Deno.chmod(cluster.key, 0o644);
        await must(network.on("client", ["ip", "address", "add", VIRTUAL_ADDRESS, "dev", "eth0"]));
        const repaired = ["agent-cannot-start", "address-conflict", "config-unrecorded"];
        for (const code of [...repaired, "host-check-failed"]) await reported(cluster, code);
        assert.match(
          (await alpha.bascule("check", "--host")).stderr,
          /chmod 600.*also in use.*no\/alert/s,
        );
        await Deno.chmod(cluster.key, 0o600);
        await Deno.remove(`${alpha.state}/revisions`);
        await must(network.on("client", ["ip", "address", "flush", "to", VIRTUAL_ADDRESS]));

        await must(
          witness.command("acknowledge", "host-check-failed", "--reason", "later", "--for", "90d"),
        );
        await reported(cluster, "host-check-failed", 1, "info");
        const status = await must(alpha.command("status"));
        assert.match(status, /ACKNOWLEDGED host-check-failed.*later/s);
        assert.match(await must(alpha.command("acknowledge")), /failed:alpha:\w+ \(acknowledged\)/);
        assert.doesNotMatch(status, /inspects its machine only/);
        assert.match(await must(witness.command("status")), /witness inspects its machine only/);
        // Breaks when a node that has missed a withdrawal brings the acknowledgement back.
        await witness.stop();
        await must(alpha.command("unacknowledge", "host-check-failed"));
        witness.start();
        await reported(cluster, "host-check-failed");
        for (const code of repaired) await reported(cluster, code, 0);
      },
    ),
);

long(e2eTest)(
  "a proxy and a second interface are no conflict, but a machine with IPv6 is",
  [],
  () =>
    withCluster({
      ...OPTIONS,
      resources: ['{ kind = "ip", address = "fd00::10/64", interface = "eth0" }'],
    }, async (cluster) => {
      const { alpha, network } = cluster;
      const ip = (host: string, words: string) =>
        must(network.on(host, ["ip", ...words.split(" ")]));
      alpha.inspectionInterval = "6s";
      await cluster.start();
      await ip(
        "alpha",
        `link add second up type veth peer port netns ${network.namespace("switch")}`,
      );
      await ip("switch", "link set port master lan0 up");
      for (const address of ["10.88.0.1", VIRTUAL_ADDRESS, "fd00::10 nodad"]) {
        await ip("client", `address add ${address} dev eth0`);
      }
      await reported(cluster, "address-conflict");
      const { findings } = (await alpha.status())!.host!;
      assert.deepEqual(findings.flatMap(({ values = [] }) => values), ["fd00::10"]);
    }),
);

long(siteTest)("changes of systemd and of the host name become problems", async (admin) => {
  const folder = "/etc/systemd/system/bascule.service.d";
  for (const host of ["node1", "node2"]) {
    await admin.sh(
      host,
      `mkdir -p ${folder}
      printf '[Service]\\nEnvironment=BASCULE_INSPECTION_INTERVAL=8s' >${folder}/often.conf
      systemctl daemon-reload`,
    );
  }
  await setUp(admin);
  const until = (text: string) =>
    admin.sh("witness", `until grep -q '${text}' <(bascule health --json); do sleep 1; done`);
  await admin.sh(
    "node2",
    `systemctl disable bascule; systemctl enable app; hostname other
    mv /etc/systemd/system/app.service.d /run/gate`,
  );
  const texts = [
    "bascule.service is not enabled",
    "app.service is enabled",
    "changed to other",
    "has no effect",
  ];
  for (const text of texts) await until(text);
  const { stderr } = await admin.site.run("node2", "bascule check --host --node node2");
  for (const text of texts) assert.ok(stderr.includes(text), stderr);
  await admin.sh(
    "node2",
    `mv /run/gate /etc/systemd/system/app.service.d; hostname node2
    systemctl enable bascule; systemctl disable app; bascule check --host`,
  );
  await until('"verdict": "OK"');
});
