/** Moves of a virtual IP address while the nodes and their clients run ufw. */
import assert from "node:assert/strict";
import { long } from "../../long.ts";
import { VIRTUAL_ADDRESS } from "../cluster.ts";
import { e2eTest, must } from "../network.ts";
import type { Node } from "../node.ts";
import { PORT, type Program, type Scene, VIRTUAL_IPV6, withScene } from "../waiting.ts";

const TOOLS = ["/usr/bin/python3", "nft", "ss", "ufw", "sysctl"];
const BYSTANDER = ["/usr/bin/python3", "-SE", `${import.meta.dirname}/bystander.py`];
/** The nodes redirect this port to that of the service. */
const REDIRECTED = 8000;
/** The first source port, the address and the port of each way to the service. */
const WAYS = [
  [10_000, VIRTUAL_ADDRESS, PORT],
  [20_000, VIRTUAL_IPV6, PORT],
  [30_000, VIRTUAL_ADDRESS, REDIRECTED],
] as const;
const LINK_LOCAL = [40_000, "fe80::10%eth0", PORT] as const;
type Way = readonly [first: number, address: string, port: number];

/** Gives the host a private copy of ufw's configuration, without its kernel parameters and its log. */
function enableUfw(scene: Scene, host: string, rules: readonly string[]): Promise<string> {
  const copy = `${scene.cluster.network.directory}/ufw-${host}`;
  return scene.shell(
    host,
    `cp -a /etc/ufw ${copy}; mount --bind ${copy} /etc/ufw; : >/etc/ufw/sysctl.conf
    sed -i 's/^ENABLED=.*/ENABLED=no/; s/^LOGLEVEL=.*/LOGLEVEL=off/' /etc/ufw/ufw.conf
    ${rules.map((rule) => `ufw ${rule}`).join("\n")}
    ufw --force enable; iptables -S ufw-before-input | grep -q 'INVALID -j DROP'`,
  );
}

/** The service runs on both nodes outside the cluster, so that it accepts clients at once. */
function withFirewalls(loose: 0 | 1, test: (scene: Scene) => Promise<void>): Promise<void> {
  const resources = [
    `{ kind = "ip", address = "${VIRTUAL_IPV6}/64" }`,
    '{ kind = "ip", address = "fe80::10/64", interface = "eth0" }',
  ];
  return withScene({ resources }, async (scene, cluster) => {
    for (const [n, host] of ["alpha", "beta", "client"].entries()) {
      await scene.shell(host, `ip address add fd88::${n + 1}/64 dev eth0 nodad`);
    }
    await enableUfw(scene, "client", []);
    for (const node of ["alpha", "beta"]) {
      await enableUfw(scene, node, ["allow 6940/udp", "allow in on eth1", `allow ${PORT}/tcp`]);
      await scene.shell(
        node,
        `sysctl net.netfilter.nf_conntrack_tcp_loose=${loose}
        nft 'table ip redirection { chain before { type nat hook prerouting priority -100
          tcp dport ${REDIRECTED} dnat to ${VIRTUAL_ADDRESS}:${PORT}; }; }'`,
      );
      scene.start(node, [...BYSTANDER, "serve", `${PORT}`]);
    }
    await cluster.start();
    await test(scene);
  });
}

function clients(
  scene: Scene,
  mode: string,
  count: number,
  ways: readonly Way[] = WAYS,
): Program[] {
  return ways.map(([first, address, port]) =>
    scene.start("client", [...BYSTANDER, mode, `${first}`, `${count}`, address, `${port}`])
  );
}

async function allPrint(scene: Scene, programs: readonly Program[], text: string): Promise<void> {
  for (const program of programs) await scene.prints(program, text);
}

/** A redirected connection is listed twice: as its client sees it, and as its socket. */
async function hold(scene: Scene, next: Node, count: number, ways: readonly Way[] = WAYS) {
  const waiting = clients(scene, "hold", count, ways);
  await allPrint(scene, waiting, "held");
  const redirected = ways.filter(([, , port]) => port === REDIRECTED);
  await scene.hasCopied(next, count * (ways.length + redirected.length));
  return waiting;
}

async function isTickling(scene: Scene, node: Node): Promise<boolean> {
  return (await scene.shell(node.name, "nft list ruleset")).includes("bascule_reset");
}

/** Connects from the ports of the former connections until the node has sent its last tickle. */
async function churnThroughRounds(scene: Scene, node: Node, count: number): Promise<void> {
  const busy = clients(scene, "churn", count);
  await scene.cluster.until("the rounds have ended", async () => !await isTickling(scene, node));
  await finish(scene, busy);
}

async function finish(scene: Scene, busy: readonly Program[]): Promise<void> {
  for (const program of busy) await program.send("\n").catch(() => {});
  await allPrint(scene, busy, "no failure");
}

/** The tracked connections that the service's port has opened, which only a tickle could cause. */
async function assertNoTraces(scene: Scene, host: string): Promise<void> {
  const entries = await scene.shell(host, "cat /proc/net/nf_conntrack");
  const sources = Array.from(entries.matchAll(/ tcp .*? sport=(\d+)/g), ([, port]) => Number(port));
  assert.deepEqual(sources.filter((port) => port === PORT || port === REDIRECTED), [], host);
}

// Breaks when a tickle is tracked as a connection, or its answer is dropped as invalid without a report.
e2eTest(
  "with ufw and strict tracking, a failover resets all clients and leaves their ports usable",
  TOOLS,
  () =>
    withFirewalls(0, async (scene) => {
      const { alpha, beta } = scene.cluster;
      const [, ...waiting] = await hold(scene, beta, 20, [LINK_LOCAL, ...WAYS]);
      await alpha.powerCut();
      await allPrint(scene, waiting, "all reset");
      // Breaks when a port that has been used again is still tickled, which can hit a handshake.
      await finish(scene, clients(scene, "churn", 20));
      await scene.shell(
        "client",
        `nft 'table inet seen { chain in { type filter hook prerouting priority -300
        tcp dport < ${LINK_LOCAL[0]} tcp flags syn,ack / syn,ack tcp sequence 0 counter; }; }'`,
      );
      await churnThroughRounds(scene, beta, 20);
      assert.match(await scene.shell("client", "nft list table inet seen"), /counter packets 0 /);
      const failures = (await beta.status())!.connections!.failures!;
      const reason = failures.find(({ step }) => step === "notify")?.reason ?? "";
      assert.match(reason, /nf_conntrack_tcp_loose is 0.*link-local/);
    }),
);

// Breaks when a firewall keeps an entry or a rule that only the agent would have removed.
e2eTest(
  "with ufw, tickles leave nothing behind after a switchover, even if the agent is killed",
  TOOLS,
  () =>
    withFirewalls(1, async (scene) => {
      const { cluster, cluster: { alpha, beta } } = scene;
      const waiting = await hold(scene, beta, 20);
      await must(alpha.command("move", "web", "beta"));
      await allPrint(scene, waiting, "all reset");
      const notified = () => beta.log.match(/sent tickle ACKs/g)?.length ?? 0;
      await cluster.until("both addresses have had a round", () => notified() >= 2);
      await beta.kill();
      await cluster.until("the rules are gone", async () => !await isTickling(scene, beta));
      for (const host of ["beta", "client"]) await assertNoTraces(scene, host);
    }),
);

// Breaks when a client's firewall keeps the sequence number of a tickle for a new connection, as
// that of Linux 6.1 does.
long(e2eTest)(
  "with ufw, tickles do not disturb clients that are connecting again from the same ports",
  TOOLS,
  () =>
    withFirewalls(1, async (scene) => {
      const { cluster, cluster: { alpha, beta } } = scene;
      const direct = WAYS.slice(0, 2);
      const waiting = await hold(scene, beta, 100, direct);
      await scene.shell(
        "beta",
        `nft 'table inet late { chain in { type filter hook prerouting priority -300
        tcp dport ${PORT} tcp flags syn drop; }; }'`,
      );
      await alpha.powerCut();
      for (const program of waiting) await program[Symbol.asyncDispose]();
      const retrying = clients(scene, "retry", 100, direct);
      await allPrint(scene, retrying, "connecting");
      await cluster.until("beta tickles", () => isTickling(scene, beta));
      await cluster.until("the rounds have ended", async () => !await isTickling(scene, beta));
      await scene.shell("beta", "nft delete table inet late");
      await allPrint(scene, retrying, "all served");
      // The firewall of a router would drop the packets of a connection in any other state.
      const entries = await scene.shell("client", "cat /proc/net/nf_conntrack");
      assert.equal(entries.match(/ SYN_SENT /g)?.length ?? 0, 0);
    }),
);

// Breaks when the rounds end before a client with an older kernel has answered for each connection.
long(e2eTest)(
  "with ufw, a client that limits its answers is reset on all of its 8,000 connections",
  TOOLS,
  () =>
    withFirewalls(1, async (scene) => {
      const { alpha, beta } = scene.cluster;
      // Many rulesets drop a new connection that does not begin with a SYN.
      await scene.shell(
        "beta",
        `nft 'table ip early { chain before { type filter hook prerouting priority mangle
        ct state new tcp flags & syn == 0 drop; }; }'`,
      );
      await scene.shell("client", "sysctl net.ipv4.tcp_challenge_ack_limit=1000");
      const waiting = await hold(scene, beta, 8000, WAYS.slice(0, 1));
      await alpha.powerCut();
      await allPrint(scene, waiting, "all reset");
    }),
);

// Breaks when a client that opens many connections notices the tickles for its former ones.
long(e2eTest)(
  "with ufw, a busy client notices nothing of the tickles after a switchover or a failover",
  TOOLS,
  () =>
    withFirewalls(1, async (scene) => {
      const { cluster, cluster: { alpha, beta } } = scene;
      const moves = [
        [beta, () => must(alpha.command("move", "web", "beta"))],
        [alpha, () => beta.powerCut()],
      ] as const;
      for (const [next, move] of moves) {
        const waiting = await hold(scene, next, 300);
        await cluster.waitInSync(next === beta ? alpha : beta);
        await move();
        await allPrint(scene, waiting, "all reset");
        await cluster.until(`${next.name} tickles`, () => isTickling(scene, next));
        await churnThroughRounds(scene, next, 300);
        for (const host of [next.name, "client"]) await assertNoTraces(scene, host);
      }
    }),
);
