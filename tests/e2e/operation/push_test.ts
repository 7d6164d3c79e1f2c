/**
 * Tests pushes that a server misses, that add a server or that change addresses, and the status of
 * a passive node.
 */
import assert from "node:assert/strict";
import { long } from "../../long.ts";
import { type Cluster, VIRTUAL_ADDRESS, withCluster } from "../cluster.ts";
import { e2eTest, must } from "../network.ts";
import type { Node } from "../node.ts";

function shows(cluster: Cluster, node: Node, text: RegExp): Promise<void> {
  return cluster.until(
    `${node.name} shows ${text}`,
    async () => text.test((await node.bascule("status")).stdout),
  );
}

/**
 * Stops beta, and gives it a private copy of the current configuration so that it misses later
 * changes.
 */
async function forgetBeta(cluster: Cluster): Promise<void> {
  const { alpha, beta } = cluster;
  beta.file = `${beta.directory}/old.toml`;
  Deno.copyFileSync(cluster.configuration, beta.file);
  await beta.stop();
  await shows(cluster, alpha, /beta +offline/);
  await cluster.until(
    "it has left the in-sync set",
    async () => (await alpha.volume())?.upToDate.length === 1,
  );
}

async function push(node: Node): Promise<string> {
  const { code, stdout, stderr } = await node.bascule("config", "push");
  assert.equal(code, 0, stderr);
  return stdout;
}

e2eTest(
  "a server that returns with an outdated configuration cannot take the group, and the status explains why",
  [],
  () =>
    withCluster({}, async (cluster) => {
      const { alpha, beta } = cluster;
      await cluster.start();
      await forgetBeta(cluster);
      cluster.reconfigure([`ip:${VIRTUAL_ADDRESS}`, "ip:10.88.0.11"]);
      await push(alpha);
      beta.start();
      for (const node of [alpha, beta]) {
        await shows(cluster, node, /web cannot fail over to beta, whose outdated configuration/);
      }
      assert.match(
        (await alpha.bascule("move", "web", "beta")).stderr,
        /has an outdated configuration file/,
      );
    }),
);

e2eTest(
  "a new server gets its replica without a restart, and the replaced one reports that it is not a member",
  [],
  () =>
    withCluster({ spare: true }, async (cluster) => {
      const { alpha, beta, network } = cluster;
      const spare = cluster.spare!;
      await cluster.start();
      await forgetBeta(cluster);
      cluster.reconfigure(
        ["beta", "spare"],
        [network.address("beta", 0), network.address("spare", 0)],
        [network.address("beta", 1), network.address("spare", 1)],
      );
      assert.match(await push(alpha), /The push is still waiting for spare to come online/);
      await must(spare.command("volume", "create", "data"));
      spare.start();
      await shows(cluster, alpha, /3 of 3 votes[^]*Connected +spare +UpToDate/);
      beta.start();
      await shows(
        cluster,
        beta,
        /NOT A MEMBER[^]*beta is not in the configuration of alpha and witness/,
      );
      await alpha.stop();
      await cluster.waitForOwner(spare);
    }),
);

e2eTest(
  "replicas stay in sync while their agents are restarted with new addresses",
  [],
  () =>
    withCluster({}, async (cluster) => {
      const { alpha, beta } = cluster;
      await cluster.start();
      cluster.reconfigure([":6941", ":6951"]);
      assert.match(await push(alpha), /passive nodes first: beta,.* then alpha\./);
      await beta.stop();
      beta.start();
      await cluster.waitInSync(alpha);
      await alpha.stop();
      await cluster.waitForOwner(beta);
    }),
);

e2eTest(
  "a missing interface on the passive node is reported in advance until it appears",
  [],
  () =>
    withCluster({
      resources: [
        `{ kind = "ip", address = "fe80::1/64", interface = { alpha = "eth0", beta = "ens3" } }`,
      ],
    }, async (cluster) => {
      const { alpha, beta, network } = cluster;
      await cluster.start();
      await shows(
        cluster,
        alpha,
        /web would fail on beta\.\s+ip:fe80::1\/64: interface ens3 does not exist/,
      );
      const ip = (words: string) => must(network.on("beta", ["ip", ...words.split(" ")]));
      await ip("link add ens3 up type veth peer name ens4");
      await ip("link set ens4 up");
      await cluster.until("the interface is no longer missing", async () =>
        (await alpha.group())?.unready === undefined);
      await must(alpha.command("move", "web", "beta"));
      await cluster.waitForOwner(beta);
      assert.match(await ip("address show dev ens3"), /fe80::1\/64/);
    }),
);

long(e2eTest)(
  "agents that are restarted with an invalid file use their last configuration, and report the file",
  [],
  () =>
    withCluster({}, async (cluster) => {
      const { alpha, nodes } = cluster;
      const expectApplied = async (code: number, text: RegExp) => {
        const outcome = await alpha.bascule("check", "--applied");
        assert.match(outcome.stdout + outcome.stderr, text);
        assert.equal(outcome.code, code);
      };
      await cluster.start();
      await expectApplied(0, /is applied/);
      for (const typo of [["keepalive", "keepalife"], [cluster.key, `${cluster.key}s`]] as const) {
        cluster.reconfigure(typo);
        await Promise.all(nodes.map((node) => node.stop()));
        assert.equal((await alpha.bascule("run", "--dry-run")).code, 2);
        for (const node of nodes) node.start();
        await cluster.waitForAnyOwner();
        await shows(cluster, alpha, /The configuration file on \w+ is invalid/);
        await expectApplied(3, /invalid.*(keepalife|key_file)/);
        cluster.reconfigure([typo[1], typo[0]]);
      }
      cluster.reconfigure([`ip:${VIRTUAL_ADDRESS}`, "ip:10.88.0.11"]);
      await expectApplied(3, /not been pushed.*"bascule config push"/);
    }),
);
