/** Clients that wait on a TCP connection while its virtual IP address moves, or does not move. */
import assert from "node:assert/strict";
import { LONG_DEADTIME, VIRTUAL_ADDRESS } from "../cluster.ts";
import { e2eTest, must } from "../network.ts";
import type { Node } from "../node.ts";
import { PORT, type Scene, VIRTUAL_IPV6, WAITING, withScene } from "../waiting.ts";

const TOOLS = ["/usr/bin/python3", "nft", "ss"];
const IPV6 = `{ kind = "ip", address = "${VIRTUAL_IPV6}/64" }`;
const LINK_LOCAL = '{ kind = "ip", address = "fe80::10/64", interface = "eth0" }';
/** The ports that the nodes forward to a container and to another machine. */
const [PUBLISHED, FORWARDED] = [8000, 9000];

/**
 * A stop that waited for a client would outlast the test. Without the health check, the addresses
 * could appear before the service listens, and a postponed client would be refused.
 */
function addService(scene: Scene): void {
  const health = JSON.stringify(["sh", "-c", `ss -Hltn sport = ${PORT} | grep -q .`]);
  const keys = `stop_timeout = "200s", health = ${health}`;
  scene.serve({ service: [...WAITING, "serve", `${PORT}`] }, keys);
}

async function reports(node: Node, problem: string): Promise<boolean> {
  return (await node.status())!.health!.problems.some(({ id }) => id === problem);
}

async function addIpv6(scene: Scene): Promise<void> {
  for (const [n, host] of ["alpha", "beta", "client"].entries()) {
    await scene.shell(host, `ip address add fd88::${n + 1}/64 dev eth0 nodad`);
  }
}

/** Puts the host `spare` behind the host `client`. All hosts drop packets that they do not expect. */
async function addRouterAndFirewalls(scene: Scene): Promise<void> {
  const spare = scene.cluster.network.namespace("spare");
  await scene.shell(
    "client",
    `ip link add far type veth peer name far netns ${spare}
    ip address add 10.77.0.1/24 dev far; ip link set far up; echo 1 >/proc/sys/net/ipv4/ip_forward`,
  );
  await scene.shell(
    "spare",
    `ip link del eth0; ip address add 10.77.0.2/24 dev far; ip link set far up
    ip route add default via 10.77.0.1`,
  );
  for (const node of ["alpha", "beta"]) {
    await scene.shell(node, "ip route add default via 10.88.0.100");
  }
  const chains = ["input", "forward"].map((hook) =>
    `chain ${hook} { type filter hook ${hook} priority 0; ct state invalid drop; };`
  );
  for (const host of ["alpha", "beta", "client"]) {
    await scene.shell(host, `nft 'table inet firewall { ${chains.join(" ")} }'`);
  }
}

/** Publishes the port of a container as Docker does, and forwards another port to the witness. */
async function addTranslations(scene: Scene): Promise<void> {
  scene.start("witness", [...WAITING, "serve", `${PORT}`]);
  for (const node of ["alpha", "beta"]) {
    const script = `ip link add name in type veth peer name out netns ${
      scene.cluster.network.namespace(node)
    }
      ip address add 172.30.0.2/24 dev in; ip link set in up; ip route add default via 172.30.0.1
      echo ready; exec ${WAITING.join(" ")} serve ${PORT}`;
    await scene.prints(scene.start(node, ["unshare", "--net", "sh", "-ec", script]), "ready");
    await scene.shell(
      node,
      `ip address add 172.30.0.1/24 dev out; ip link set out up; echo 1 >/proc/sys/net/ipv4/ip_forward
      nft 'table ip nat {
        chain before { type nat hook prerouting priority -100
          tcp dport ${PUBLISHED} dnat to 172.30.0.2:${PORT}
          tcp dport ${FORWARDED} dnat to 10.88.0.9:${PORT}; }
        chain after { type nat hook postrouting priority 100
          ip daddr 10.88.0.9 tcp dport ${PORT} snat to ${VIRTUAL_ADDRESS}; }; }'`,
    );
  }
}

// Breaks when a client that waits for a reply hangs until its next keepalive.
e2eTest(
  "after a power cut, waiting clients are notified through routers and firewalls",
  TOOLS,
  () =>
    withScene({ resources: [IPV6, LINK_LOCAL], spare: true }, async (scene, cluster) => {
      addService(scene);
      await addIpv6(scene);
      await addRouterAndFirewalls(scene);
      await addTranslations(scene);
      await cluster.start();
      // This rule drops the datagrams whose magic is "BSCC".
      await scene.shell(
        "beta",
        `nft 'table ip lists { chain in { type filter hook input priority 0
        udp dport 6940 @th,64,32 0x42534343 drop; }; }'`,
      );
      const forwarded = await scene.connect(VIRTUAL_ADDRESS, FORWARDED);
      const clients = await Promise.all([
        scene.connect(),
        scene.connect(VIRTUAL_IPV6),
        scene.connect("fe80::10%eth0"),
        scene.connect(VIRTUAL_ADDRESS, PORT, "spare"),
        scene.connect(VIRTUAL_ADDRESS, PUBLISHED),
      ]);
      const isBehind = () => reports(cluster.witness, "connections-unhandled:alpha:copy");
      await cluster.until("the missing copy is reported", isBehind);
      await scene.shell("beta", "nft delete table ip lists");
      await cluster.until("the copy is no longer reported", async () => !await isBehind());
      await scene.hasCopied(cluster.beta, 6);
      await scene.hasCopied(cluster.witness, 0);
      await scene.shell(
        "beta",
        `nft 'table ip out { chain out { type filter hook output priority 0
        tcp sport ${PUBLISHED} drop; }; }'`,
      );
      await cluster.alpha.powerCut();
      const isReported = () => reports(cluster.witness, "connections-unhandled:beta:notify");
      await cluster.until("the firewall of beta is reported", isReported);
      assert.match(cluster.beta.log, /export-left-clients/);
      await scene.shell("beta", "nft delete table ip out");
      for (const client of clients) {
        await scene.prints(client, "reset by peer");
      }
      await scene.isAnswered(forwarded);
      await cluster.until("the problem has ended", async () => !await isReported());
    }),
);

// Breaks when a switchover interrupts a short request, or a stop waits for clients that are cut off.
e2eTest(
  "connections outlast an agent, and a switchover finishes their requests before it resets them",
  TOOLS,
  () =>
    withScene({
      resources: [IPV6],
      deadtime: LONG_DEADTIME,
      cluster: ['drain_timeout = "10s"'],
    }, async (scene, cluster) => {
      const { alpha, beta, network } = cluster;
      addService(scene);
      await addIpv6(scene);
      await cluster.start();
      const busy = await scene.connect();
      const idle = [await scene.connect(), await scene.connect(VIRTUAL_IPV6)];
      await must(alpha.command("restart"));
      await cluster.waitInSync(alpha);
      await busy.send(`${network.directory}/reply`);
      await scene.prints(busy, "working");
      const move = must(alpha.command("move", "web", "beta"));
      const hasFilter = async () => (await scene.shell("alpha", "nft list tables")) !== "";
      await cluster.until("alpha drains the addresses", hasFilter);
      const late = scene.start("client", [...WAITING, "connect", VIRTUAL_ADDRESS, `${PORT}`]);
      const connects = async () => await scene.shell("client", "ss -Htn state syn-sent") !== "";
      await cluster.until("a new client is postponed", connects);
      await Deno.writeTextFile(`${network.directory}/reply`, "");
      await scene.prints(busy, "answered");
      await busy[Symbol.asyncDispose]();
      await move;
      for (const client of idle) await scene.prints(client, "reset by peer");
      await scene.prints(late, "served by beta");
      await cluster.until("the filter is gone", async () => !await hasFilter());

      // No other node follows a stop, so the reset must come from the old one.
      await must(beta.command("stop", "web"));
      await scene.prints(late, "reset by peer");
      const resets = beta.journal().filter(({ rule }) => rule === "connections-reset");
      assert.deepEqual(resets.map(({ text }) => text), [
        `beta reset 1 connection to ${VIRTUAL_ADDRESS}`,
      ], "an idle client delays nothing");
    }),
);

// Breaks when connections are reset although their address returns to the same sockets, or when a
// restart waits for a connection whose port was already closed.
e2eTest(
  "connections survive the restart of a resource, maintenance mode and a lease that returns",
  TOOLS,
  () =>
    withScene({}, async (scene, cluster) => {
      const { alpha, beta, witness, network } = cluster;
      scene.serve({ other: [...WAITING, "serve", "1000", "once"] }, 'stop_timeout = "200s"');
      scene.start("alpha", [...WAITING, "serve", `${PORT}`]);
      await cluster.start();
      const client = await scene.connect();
      await scene.hasCopied(beta, 1);
      for (const mode of ["on", "off"]) await must(alpha.command("maintenance", mode));
      await scene.isAnswered(client);

      const starts = () => alpha.log.match(/announced 10\.88/g)!.length;
      const before = starts();
      const restarted = await scene.connect(VIRTUAL_ADDRESS, 1000);
      cluster.reconfigure(['"1000"', '"1001"']);
      await must(alpha.command("config", "push"));
      await cluster.until("the address has been restarted", () => starts() > before);
      await scene.prints(restarted, "reset by peer");
      await scene.hasCopied(beta, 1);
      await scene.isAnswered(client);

      // A connection that ends while the address is absent must be reported when it returns.
      const lost = await scene.connect(VIRTUAL_ADDRESS, PORT, "witness");
      await scene.hasCopied(beta, 2);
      await must(alpha.command("standby", "beta"));
      for (const node of [beta, witness]) node.pause();
      const isAbsent = async () => !(await network.addresses("alpha")).includes(VIRTUAL_ADDRESS);
      await cluster.until("alpha has lost its lease", isAbsent);
      await scene.shell("alpha", `ss -Kt dst ${network.address("witness", 0)}`);
      for (const node of [beta, witness]) node.resume();
      await scene.prints(lost, "reset by peer");
      await scene.isAnswered(client);

      // A paused agent resets nothing, so its successor must notify the client.
      await must(alpha.command("unstandby", "beta"));
      await cluster.waitInSync(alpha);
      alpha.pause();
      await scene.prints(client, "reset by peer");
      await alpha.kill();
      alpha.start();
      const isClean = async () =>
        await scene.shell("alpha", `ss -Htn src ${VIRTUAL_ADDRESS}`) === "";
      await cluster.until("the next agent has reset the old sockets", isClean);
    }),
);

// Breaks when the key has no effect, or when a drill hides a client that hangs.
e2eTest(
  "a drill shows a waiting client, which hangs with reset_connections = false",
  TOOLS,
  () =>
    withScene({ deadtime: LONG_DEADTIME }, async (scene, cluster) => {
      const { witness } = cluster;
      for (const node of ["alpha", "beta"]) scene.start(node, [...WAITING, "serve", `${PORT}`]);
      await cluster.start();
      const probe = `tcp://${VIRTUAL_ADDRESS}:${PORT}`;
      const drill = async () =>
        (await witness.bascule("drill", "web", "--yes", "--probe", probe)).stdout;
      await cluster.until("the witness is up to date", async () =>
        (await witness.status())?.health?.verdict === "OK");
      assert.equal((await drill()).match(/A waiting client noticed the move/g)?.length, 2);
      cluster.reconfigure(["[cluster]", "[cluster]\nreset_connections = false"]);
      await must(witness.command("config", "push"));
      assert.equal((await drill()).match(/A waiting client had not noticed the move/g)?.length, 2);
    }),
);
