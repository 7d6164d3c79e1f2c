/**
 * Clusters that run imported routes: the replacement of `IPsrcaddr`, and one default route in two
 * groups. The client is also the gateway to a remote network.
 */
import assert from "node:assert/strict";
import { long } from "../../long.ts";
import { CLIENT_ADDRESS, type Cluster, VIRTUAL_ADDRESS, withCluster } from "../cluster.ts";
import { e2eTest, must, run } from "../network.ts";
import type { Node } from "../node.ts";

const REMOTE = "198.51.100.1";
const TOOLS = ["python3", "bash"];

/** Tells each client its own address. It continues in the background once it listens. */
const MIRROR = `import os, socket
server = socket.create_server(("", 7))
if os.fork(): os._exit(0)
while True:
    client, (address, _) = server.accept()
    client.send(address.encode())
    client.close()`;

const PACEMAKER = `node alpha
node beta
primitive vip IPaddr2 params ip=${VIRTUAL_ADDRESS} cidr_netmask=24 op monitor interval=5s
primitive source IPsrcaddr params ipaddress=${VIRTUAL_ADDRESS} op monitor interval=5s
group web vip source
location home web 100: alpha
`;

/** The nodes have no address of their own in 203.0.113.0/24. */
const KEEPALIVED = [1, 2].map((id) =>
  `vrrp_instance g${id} {
  interface eth0
  virtual_router_id ${id}
  virtual_ipaddress {
    203.0.113.${id}/24
  }
  virtual_routes {
    0.0.0.0/0 via 203.0.113.100
  }
}
`
).join("");

function sh({ network }: Cluster, host: string, line: string): Promise<string> {
  return must(network.on(host, ["sh", "-ec", line]));
}

const routesOf = (cluster: Cluster, { name }: Node) => sh(cluster, name, "ip route");

/** The source that the other end sees in a connection from a node, or "" if none is possible. */
async function sourceOf({ network }: Cluster, { name }: Node, to: string): Promise<string> {
  return (await run(network.on(name, ["timeout", "2", "bash", "-c", `cat </dev/tcp/${to}/7`])))
    .stdout;
}

/** Imports the old files for nodes with one heartbeat network, does the steps, and starts the agents. */
async function startImported(cluster: Cluster, name: string, ...texts: string[]): Promise<void> {
  const { network, alpha, witness, nodes } = cluster;
  await sh(cluster, "client", `ip address add ${REMOTE}/32 dev lo`);
  await sh(cluster, "client", `python3 -c '${MIRROR}' >/dev/null 2>&1`);
  const files = texts.map((text, index) => {
    const path = `${network.directory}/${index}-${name}`;
    Deno.writeTextFileSync(path, text);
    return path;
  });
  const machines = nodes.flatMap((node) => [
    node === witness ? "--witness-node" : "--server",
    `${node.name}=${network.address(node.name, 0)}`,
  ]);
  const fence = nodes.includes(witness) ? [] : ["--fence", `${network.directory}/fence`];
  const text = await must([alpha.executable, "import", ...files, ...machines, ...fence]);
  Deno.writeTextFileSync(
    cluster.configuration,
    text.replace("/etc/bascule/key", cluster.key)
      .replace("ENTER THE GATEWAY", CLIENT_ADDRESS).replace("ENTER THE INTERFACE", "eth0"),
  );
  for (const node of nodes) node.start();
}

/** Starts the group with the source address, and returns a check of both data nodes. */
async function startWithSource(cluster: Cluster) {
  const own = new Map<Node, string>();
  for (const node of [cluster.alpha, cluster.beta]) {
    await sh(cluster, node.name, `ip route add default via ${CLIENT_ADDRESS}`);
    own.set(node, await routesOf(cluster, node));
  }
  await startImported(cluster, "crm", PACEMAKER);
  const uses = (node: Node, address: string) =>
    cluster.until(`${node.name} connects from ${address}`, async () => {
      const seen = [CLIENT_ADDRESS, REMOTE].map((to) => sourceOf(cluster, node, to));
      return (await Promise.all(seen)).every((each) => each === address);
    });
  const serves = async (node: Node) => {
    await cluster.waitForOwner(node);
    await uses(node, VIRTUAL_ADDRESS);
  };
  const hasOwnRoutes = (node: Node) =>
    cluster.until(
      `${node.name} has exactly its own routes`,
      async () => (await routesOf(cluster, node)).replaceAll("linkdown ", "") === own.get(node),
    );
  const isPassive = async (node: Node) => {
    await hasOwnRoutes(node);
    await uses(node, cluster.network.address(node.name, 0));
  };
  await serves(cluster.alpha);
  await isPassive(cluster.beta);
  return { serves, hasOwnRoutes, isPassive };
}

// Breaks when the suspension before a fence takes the node's own routes with the address.
long(e2eTest)(
  "the active node of a pair keeps its source address when the passive node loses power",
  TOOLS,
  () =>
    withCluster({ pair: "fencing" }, async (cluster) => {
      const { alpha, beta } = cluster;
      const { serves, isPassive } = await startWithSource(cluster);
      // A fence that fails holds the suspension until the test has seen it.
      Deno.writeTextFileSync(cluster.fenceFault, "");
      await beta.powerCut();
      await isPassive(alpha);
      Deno.removeSync(cluster.fenceFault);
      await serves(alpha);
      assert.doesNotMatch(alpha.log, /route:\S+ (has )?failed/);
    }),
);

long(e2eTest)(
  "a source address survives two outages of the switch, a hung agent and a crash",
  TOOLS,
  () =>
    withCluster({}, async (cluster) => {
      const { network, nodes } = cluster;
      const { serves, hasOwnRoutes, isPassive } = await startWithSource(cluster);
      let owner = cluster.alpha;
      const recovers = async () => {
        await cluster.until("all nodes have rejoined", async () => {
          const seen = await Promise.all(nodes.map((node) => node.status()));
          return seen.every((it) => it?.nodes.every(({ state }) => state === "online"));
        });
        // The imported group returns to its preferred node.
        await serves(owner = cluster.alpha);
        await isPassive(cluster.other(owner));
      };
      for (let outage = 0; outage < 2; outage++) {
        for (const { name } of nodes) await network.plug(name, false, [0]);
        await hasOwnRoutes(owner);
        for (const { name } of nodes) await network.plug(name, true, [0]);
        await recovers();
      }
      owner.pause();
      await serves(cluster.other(owner));
      await isPassive(owner);
      owner.resume();
      await recovers();
      await network.killAll(owner.name);
      await owner.kill();
      await serves(cluster.other(owner));
      await isPassive(owner);
      owner.start();
      await recovers();
    }),
);

/** Starts both groups on alpha, and returns functions that move and check them. */
async function startWithSharedRoute(cluster: Cluster) {
  const { alpha, beta } = cluster;
  await sh(cluster, "client", "ip address add 203.0.113.100/24 dev eth0");
  await startImported(cluster, "keepalived.conf", KEEPALIVED, KEEPALIVED);
  const metricsOn = async (node: Node) =>
    [...(await routesOf(cluster, node)).matchAll(/^default via .*?(?:metric (\d+))? $/gm)]
      .map(([, metric = "0"]) => metric).join();
  /** The arguments are the nodes of g1 and g2. */
  const runOn = async (...owners: Node[]) => {
    for (const node of [alpha, beta]) {
      const wanted = owners.flatMap((owner, metric) => owner === node ? [metric] : []).join();
      await cluster.until(
        `${node.name} has the metrics "${wanted}"`,
        async () => await metricsOn(node) === wanted,
      );
      if (wanted !== "") assert.match(await sourceOf(cluster, node, REMOTE), /^203\.0\.113\./);
    }
  };
  const move = (group: string, to: Node) => must(alpha.command("move", group, to.name));
  await cluster.until("both groups run", async () => {
    const groups = (await alpha.status())?.groups;
    return groups?.every(({ state }) => state === "running") ?? false;
  });
  for (const { name, owner } of (await alpha.status())!.groups) {
    if (owner !== alpha.name) await move(name, alpha);
  }
  await runOn(alpha, alpha);
  return { runOn, move };
}

// Breaks when the stop of one group deletes the route of the other, which its renewal would hide.
long(e2eTest)(
  "a group that leaves takes only its own default route",
  TOOLS,
  () =>
    withCluster({}, async (cluster) => {
      const { alpha, beta } = cluster;
      const { runOn, move } = await startWithSharedRoute(cluster);
      await move("g1", beta);
      await runOn(beta, alpha);
      await move("g1", alpha);
      await move("g2", beta);
      await runOn(alpha, beta);
      assert.doesNotMatch(alpha.log + beta.log, /was missing and was added again/);
    }),
);

long(e2eTest)(
  "two default routes leave a hung agent, and a crashed one when it restarts",
  TOOLS,
  () =>
    withCluster({}, async (cluster) => {
      const { alpha, beta, network } = cluster;
      const { runOn } = await startWithSharedRoute(cluster);
      alpha.pause();
      await runOn(beta, beta);
      alpha.resume();
      await cluster.until("alpha has rejoined", async () => {
        return (await beta.status())!.nodes.every(({ state }) => state === "online");
      });
      await runOn(beta, beta);
      // Without its guards, only the next agent process can remove the routes.
      beta.pause();
      await network.killAll(beta.name);
      await beta.kill();
      await cluster.until("alpha runs both groups", async () => {
        const { groups } = (await alpha.status())!;
        return groups.every(({ owner, state }) => owner === alpha.name && state === "running");
      });
      beta.start();
      await runOn(alpha, alpha);
    }),
);
