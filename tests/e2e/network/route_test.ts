/** Routes and virtual MAC addresses go with the lease, whatever happens to the agent. */
import assert from "node:assert/strict";
import { long } from "../../long.ts";
import { type Cluster, DEADTIME, LONG_DEADTIME, VIRTUAL_ADDRESS, withCluster } from "../cluster.ts";
import { e2eTest, must, run } from "../network.ts";
import type { Node } from "../node.ts";

const MAC = "02:00:00:00:01:01";
const ADDRESSES = ["10.88.0.11", "fd88::11"];
const resources = [
  `{ kind = "ip", address = "10.88.0.11/24", mac = "${MAC}", label = "web" }`,
  `{ kind = "ip", address = "fd88::11/64", mac = "${MAC}", interface = "eth0" }`,
  '"route:10.99.0.0/16 via 10.88.0.100"',
];

/** Starts the cluster, and returns functions that inspect it. */
async function start(cluster: Cluster) {
  const { alpha, network } = cluster;
  const sh = (host: string, line: string) => must(network.on(host, ["sh", "-ec", line]));
  const held = ({ name }: Node) =>
    sh(name, "ip -o link show up type macvlan; ip route show proto 98");
  const serves = async (node: Node) => {
    await cluster.waitForOwner(node);
    assert.match(await held(node), /^\d+: vmac.*\n10.99.0.0\/16 via 10.88.0.100/);
    assert.equal(await held(cluster.other(node)), "");
    // Force the node to look up the client's MAC address. That lookup must not reveal the node's
    // real one.
    await sh(node.name, "ip neighbour flush dev eth0");
    for (const address of ADDRESSES) {
      const ping = network.on("client", ["ping", "-c1", "-W1", address]);
      await cluster.until(`${address} answers`, async () => (await run(ping)).code === 0);
      assert.match(await sh("client", `ip neighbour show ${address}`), new RegExp(MAC));
    }
  };
  await sh("client", "ip address add fd88::100/64 dev eth0 nodad");
  await sh("alpha", "echo 1 >/proc/sys/net/ipv4/conf/all/rp_filter");
  await cluster.start();
  await serves(alpha);

  return { sh, held, serves };
}

e2eTest(
  "a route and a virtual MAC address are adopted, and a push changes the route",
  ["ping"],
  () =>
    withCluster({ resources }, async (cluster) => {
      const { alpha } = cluster;
      // A loaded machine can need several seconds for a restart in place.
      cluster.reconfigure([`"${DEADTIME}ms"`, '"20s"']);
      const { sh, held, serves } = await start(cluster);
      const identity = () => sh("alpha", "cat /sys/class/net/vmac*/ifindex");
      const before = await identity();
      await must(alpha.command("restart"));
      cluster.reconfigure([
        resources[2]!,
        '{ kind = "route", destination = "10.99.0.0/16", gateway = "10.88.0.100", metric = 7 }',
      ]);
      await serves(alpha);
      await must(alpha.command("config", "push"));
      await cluster.until("the route has changed", async () => /metric 7/.test(await held(alpha)));
      assert.equal((await held(alpha)).match(/via/g)?.length, 1);
      assert.equal(await identity(), before);
      assert.doesNotMatch(alpha.log, /added again|Cleanup on/);
    }),
);

// Breaks when a node keeps the route, the interface or the ARP settings of a group that has left it.
e2eTest(
  "a route and a virtual MAC address leave a frozen or dead agent",
  ["ping"],
  () =>
    withCluster({ resources }, async (cluster) => {
      const { alpha, beta } = cluster;
      const { sh, serves } = await start(cluster);
      const arp = ({ name }: Node) =>
        sh(name, "cd /proc/sys/net/ipv4/conf/eth0; echo $(cat arp_ignore arp_announce)");
      await sh("beta", "echo 1 >/proc/sys/net/ipv4/conf/eth0/arp_announce");
      alpha.pause();
      await serves(beta);
      assert.equal((await arp(beta)).trim(), "1 2");
      alpha.resume();
      await cluster.waitInSync(beta);
      await cluster.until(
        "alpha has its former settings",
        async () => /^0 0/.test(await arp(alpha)),
      );
      await beta.kill();
      await serves(alpha);
      beta.start();
      await cluster.until(
        "beta deletes the interface",
        async () => await sh("beta", "ip link show type macvlan") === "",
      );
      assert.equal((await arp(beta)).trim(), "0 1");
    }),
);

// Breaks when a replication link uses the virtual address, and therefore ends with that address.
long(e2eTest)("replication keeps the node's own address as its source", ["ss"], () => {
  const keys = `destination = "10.88.0.0/24", interface = "eth0", source = "${VIRTUAL_ADDRESS}"`;
  return withCluster({ resources: [`{ kind = "route", ${keys} }`] }, async (cluster) => {
    const { alpha, beta, network } = cluster;
    cluster.reconfigure(
      ['"10.88.1.1:6941"', '["10.88.1.1:6941", "10.88.0.1:6941"]'],
      ["10.88.1.2:6941", "10.88.0.2:6941"],
    );
    await cluster.start();
    // The first link was opened before the route was added.
    await beta.stop();
    beta.start();
    await cluster.waitInSync(alpha);
    const links = await must(
      network.on("alpha", "ss -Htn state established dport 6941".split(" ")),
    );
    assert.match(links, /^(.* 10\.88\.0\.1:.*\n)+$/);
    await must(alpha.command("move", "web", "beta"));
    await cluster.waitInSync(beta);
  });
});

// Breaks when the route of one group restarts the service of another, or deletes its route.
long(e2eTest)("a group with the same route comes and goes without a restart", [], () => {
  const route = '{ kind = "route", destination = "default", gateway = "10.88.0.100", metric = 10 }';
  const app = '{ kind = "process", name = "app", command = ["sleep", "999"] }';
  return withCluster({ resources: [route, app], deadtime: LONG_DEADTIME }, async (cluster) => {
    const { alpha, network, configuration } = cluster;
    await cluster.start();
    const [alone, from] = [Deno.readTextFileSync(configuration), alpha.log.length];
    const second = `[groups.two]\nprefer = ["alpha"]\nresources = [${
      route.replace("= 10", "= 0")
    }]\n`;
    for (const [text, protocols] of [[alone + second, "98,97"], [alone, "98"]] as const) {
      Deno.writeTextFileSync(configuration, text);
      await must(alpha.command("config", "push"));
      await cluster.until(`the routes have the protocols ${protocols}`, async () => {
        const routes = await must(network.on("alpha", ["ip", "route", "show", "default"]));
        return routes.match(/(?<=proto )\d+/g)?.join() === protocols;
      });
    }
    assert.doesNotMatch(alpha.log.slice(from), /web: (process|route):|Cleanup on/);
  });
});
