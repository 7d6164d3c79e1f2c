/** The placement of groups when the network of their virtual IP addresses fails. */
import assert from "node:assert/strict";
import { DEADTIME, type Shape } from "./configs.ts";
import { execute, logged, MODES } from "./operator.ts";
import { constrained, places, settled } from "./constraint_world.ts";
import type { World } from "./world.ts";
import { FailoverObserver } from "../../src/status/failovers/observer.ts";
import type { ResourceBase } from "../../src/config/resource_types.ts";

/** The link on the client network. Replication uses link 0. */
const LINK = 1;
const LONG = 20 * DEADTIME;
const GATEWAY = "192.0.2.254";

/** A switch, to which each node is connected, connected without effect, or not connected. */
class Switch {
  readonly #lost = new Set<string>();
  link = LINK;

  constructor(readonly world: World, readonly groups = world.config.groups.map((it) => it.name)) {
    for (const node of world.nodes.keys()) this.set(node, "up");
  }

  set(node: string, port: "up" | "blocked" | "unplugged"): void {
    const { world, groups, link } = this;
    if (port === "up") this.#lost.delete(node);
    else this.#lost.add(node);
    world.heal();
    for (const lost of this.#lost) {
      for (const other of world.nodes.keys()) {
        world.cuts.add(`${lost}>${other}#${link}`).add(`${other}>${lost}#${link}`);
      }
    }
    const eth0 = { name: "eth0", hasCarrier: port !== "unplugged", links: [link], groups };
    if (node !== "w") world.event(node, { type: "interfaces", interfaces: [eth0] });
  }
}

function cluster(
  shape: Shape = {},
  ties: Parameters<typeof constrained>[0] = {},
  groups?: string[],
) {
  const world = settled(constrained(ties, shape));
  return { world, ports: new Switch(world, groups) };
}

function movesTo(world: World, node: string, limit = DEADTIME + 2000): void {
  world.until(`${node} serves`, () => world.owner() === node, limit);
}

Deno.test("a pulled client cable moves the group in every quorum mode, and a second one moves it again immediately", () => {
  for (const shape of Object.values(MODES)) {
    const { world, ports } = cluster(shape);
    ports.set("a", "unplugged");
    movesTo(world, "b");
    const { text } = world.node("b").notes.findLast(({ rule }) => rule === "running")!;
    assert.match(text, /^Failover: .* because a has no carrier on eth0$/);
    assert.match(execute(world, "b", { type: "move", group: "web", to: "a" })!, /no carrier/);
    ports.set("a", "up");
    world.run(DEADTIME);
    ports.set("b", "unplugged");
    movesTo(world, "a");
  }
});

Deno.test("the group does not return to the only disconnected node when the witness fails", () => {
  const { world, ports } = cluster({ failback: "now" });
  ports.set("a", "blocked");
  movesTo(world, "b");
  world.crash("w");
  world.run(LONG);
  assert.equal(logged(world, "start"), 2);
  ports.set("a", "up");
  assert.equal(places(world), "b", "the failback waits for a stable network");
  movesTo(world, "a", LONG);
});

Deno.test("a one-way failure of the client network moves the group", () => {
  for (const cuts of [["a>b", "a>w"], ["b>a", "w>a"]]) {
    const { world } = cluster();
    for (const cut of cuts) world.cuts.add(`${cut}#${LINK}`);
    movesTo(world, "b");
  }
});

Deno.test("short link flaps and network faults of other nodes do not move the group", () => {
  for (const port of ["unplugged", "blocked"] as const) {
    const { world, ports } = cluster({ failback: "now" });
    for (const [node, length] of [["a", 1400], ["a", 1400], ["b", LONG], ["w", LONG]] as const) {
      ports.set(node, port);
      world.run(length);
      ports.set(node, "up");
      world.run(500);
    }
    assert.equal(logged(world, "stop"), 0);
  }
});

Deno.test("a reboot of the switch moves nothing, even if the active node's port returns last", () => {
  for (const shape of Object.values(MODES)) {
    for (
      const phases of [["unplugged", "up"], ["unplugged", "blocked", "up"], [
        "blocked",
        "up",
      ]] as const
    ) {
      const { world, ports } = cluster(shape);
      const nodes = [...world.nodes.keys()];
      for (const [index, port] of phases.entries()) {
        for (const node of index === 0 ? nodes : nodes.toReversed()) {
          ports.set(node, port);
          world.run(index === 0 ? 200 : 4000);
        }
        world.run(12_000);
      }
      assert.equal(logged(world, "stop"), 0, `${shape.quorum} ${phases}`);
    }
  }
});

Deno.test("the group moves if only the active node stays disconnected after a common outage", () => {
  for (const port of ["unplugged", "blocked"] as const) {
    const { world, ports } = cluster();
    for (const node of "abw") ports.set(node, port);
    assert.equal(places(world), "a");
    for (const node of "bw") ports.set(node, "up");
    movesTo(world, "b", LONG);
  }
});

Deno.test("a disconnected node takes over only if no better node can", () => {
  for (const [witnesses, taker] of [[[], "c"], [["c"], "b"]] as const) {
    const { world, ports } = cluster({ nodes: ["a", "b", "c"], witnesses, volume: false });
    ports.set("b", "unplugged");
    world.run(100);
    world.crash("a");
    assert.equal(places(world), taker);
  }
});

Deno.test("the only node that reaches the gateway is not considered disconnected", () => {
  const { world, ports } = cluster({ ping: [GATEWAY] });
  for (const node of "ab") {
    world.event(node, { type: "reach", targets: { [GATEWAY]: node === "a" } });
  }
  ports.set("a", "blocked");
  world.run(LONG);
  assert.equal(logged(world, "stop"), 0);
});

Deno.test("a better score does not draw the group to a node without a carrier", () => {
  const { world, ports } = cluster({ ping: [GATEWAY] });
  for (const node of "ab") {
    world.event(node, { type: "reach", targets: { [GATEWAY]: node === "b" } });
  }
  ports.set("b", "unplugged");
  world.run(LONG);
  assert.equal(logged(world, "stop"), 0);
});

Deno.test("colocated groups follow the address of any of them, also after a manual move", () => {
  for (const addressed of ["web", "app"]) {
    const { world, ports } = cluster({}, { app: { togetherWith: ["web"] } }, [addressed]);
    assert.equal(execute(world, "w", { type: "move", group: "app", to: "b" }), null);
    ports.set("b", "unplugged");
    assert.equal(places(world), "a a");
    ports.set("b", "up");
    world.run(LONG);
    assert.equal(places(world), "a a");
  }
});

Deno.test("of two never_with groups, only the one with the higher priority displaces the other", () => {
  for (const [node, expected] of [["a", "b a"], ["b", "a b"]] as const) {
    const { world, ports } = cluster({}, { batch: { neverWith: ["web"] } });
    ports.set(node, "unplugged");
    assert.equal(places(world), expected);
    const starts = logged(world, "start");
    world.run(LONG);
    assert.equal(logged(world, "start"), starts);
  }
});

Deno.test("maintenance mode and on_network_loss keep the group in place", () => {
  const reported = cluster({}, { web: { onNetworkLoss: "report" } });
  reported.ports.set("a", "unplugged");
  assert.equal(places(reported.world), "a");
  assert.equal(logged(reported.world, "interface-down"), 1);
  const { world, ports } = cluster();
  execute(world, "w", { type: "maintenance", on: true });
  ports.set("a", "unplugged");
  assert.equal(places(world), "a");
  execute(world, "w", { type: "maintenance", on: false });
  assert.equal(places(world), "b");
});

/** Returns a cluster that replicates over the client network. The simulator checks every write. */
function replicatingCluster(config = constrained({})) {
  const world = settled(config);
  const ports = new Switch(world, ["web"]);
  ports.link = 0;
  for (const node of world.nodes.keys()) ports.set(node, "up");
  return { world, ports };
}

function reachGateway(world: World, nodes: string): void {
  for (const node of "ab") {
    world.event(node, { type: "reach", targets: { [GATEWAY]: nodes.includes(node) } });
  }
}

Deno.test("a group fails over if the lost cable also carries replication", () => {
  for (const shape of Object.values(MODES)) {
    for (const timeout of [DEADTIME, 2 * DEADTIME]) {
      for (const port of ["unplugged", "blocked"] as const) {
        const config = constrained({}, { ...shape, ping: [GATEWAY] });
        const volumes = config.volumes.map((each) => ({ ...each, timeout }));
        const { world, ports } = replicatingCluster({ ...config, volumes });
        reachGateway(world, "ab");
        ports.set("a", port);
        world.run(3000);
        reachGateway(world, "b");
        const needsPings = port === "blocked" && world.nodes.size === 2;
        movesTo(world, "b", needsPings ? LONG : DEADTIME);
        const { text } = world.node("b").notes.findLast(({ rule }) => rule === "running")!;
        assert.match(text, /^Failover: .* because a (has no carrier|is cut off)/);
        ports.set("a", "up");
        reachGateway(world, "ab");
        world.run(5 * DEADTIME);
        assert.equal(logged(world, "start"), 2);
        assert.equal(execute(world, "b", { type: "move", group: "web", to: "a" }), null);
      }
    }
  }
});

Deno.test("a group that has lost replication also moves with a colocated group, or after a failure", () => {
  const pair = replicatingCluster(constrained({ app: { togetherWith: ["web"] } }));
  pair.ports.set("a", "unplugged");
  assert.equal(places(pair.world), "b b");
  const { world, ports } = replicatingCluster();
  ports.set("a", "unplugged");
  world.event("a", { type: "failed", group: "web", reason: "the address is gone" });
  movesTo(world, "b", 4 * DEADTIME);
});

Deno.test("writes continue on the active node if no other node is better connected", () => {
  for (const shape of Object.values(MODES)) {
    for (
      const [nodes, port] of [["b", "unplugged"], ["b", "blocked"], ["ab", "unplugged"]] as const
    ) {
      const { world, ports } = replicatingCluster(constrained({}, shape));
      for (const node of nodes) ports.set(node, port);
      world.until("the volume is degraded", () => logged(world, "shrink") > 0, 3 * DEADTIME);
      assert.equal(logged(world, "network-lost"), 0);
    }
  }
});

Deno.test("a lost cable never discards the writes of an asynchronous volume", () => {
  const config = constrained({});
  const volumes = config.volumes.map((each) => ({ ...each, protocol: "A" as const }));
  const { world, ports } = replicatingCluster({ ...config, volumes });
  ports.set("a", "unplugged");
  assert.equal(places(world), "a");
});

Deno.test("a short flap moves nothing, even if a firewall has long blocked the heartbeats", () => {
  const { world, ports } = cluster(MODES.survivor);
  for (const [port, length] of [["blocked", LONG], ["unplugged", 1400], ["up", 500]] as const) {
    ports.set("a", port);
    world.run(length);
  }
  assert.equal(logged(world, "stop"), 0);
  assert.equal(logged(world, "interface-up"), logged(world, "interface-down"));
});

Deno.test("the downtime of a network failover is counted from the fault", () => {
  for (const port of ["unplugged", "blocked", "up"] as const) {
    for (const node of "abw") {
      const { world, ports } = cluster({ ping: [GATEWAY] });
      const observer = new FailoverObserver();
      world.watch = () => void observer.observe(world.node(node).state!, 0);
      reachGateway(world, "ab");
      world.run(DEADTIME);
      const began = world.now;
      ports.set("a", port);
      if (port === "up") {
        world.run(3 * world.config.cluster.pingInterval);
        reachGateway(world, "b");
      }
      movesTo(world, "b", LONG);
      const outage = world.now - began;
      world.run(DEADTIME);
      const { downMs } = observer.record([]).recent[0]!;
      assert.ok(Math.abs(downMs! - outage) < 500, `${port} ${node}: ${downMs}, not ${outage}`);
    }
  }
});

Deno.test("reaching its own virtual IP address does not keep a group on an isolated node", () => {
  const config = constrained({}, { ping: [GATEWAY] });
  const [web] = config.groups;
  const ip = {
    ...web!.resources[0] as ResourceBase,
    id: "ip",
    kind: "ip",
    address: GATEWAY,
    prefix: 24,
    family: 4,
  } as const;
  const world = settled({ ...config, groups: [{ ...web!, resources: [...web!.resources, ip] }] });
  reachGateway(world, "a");
  new Switch(world).set("a", "blocked");
  movesTo(world, "b");
});

/** Returns a configuration whose replication fails before the links or the pings do. */
function impatient(shape: Shape, ties: Parameters<typeof constrained>[0] = {}) {
  const config = constrained(ties, shape);
  return { ...config, volumes: config.volumes.map((each) => ({ ...each, timeout: DEADTIME / 2 })) };
}

Deno.test("a SHRINK waits for the heartbeats to show whether the active node is cut off", () => {
  const { world, ports } = replicatingCluster(impatient({}));
  ports.set("a", "blocked");
  movesTo(world, "b", 4 * DEADTIME);
});

Deno.test("a SHRINK waits for the ping targets if the client network has no heartbeat link", () => {
  const partners = [{}, { app: {}, web: { togetherWith: ["app"], ping: [] } }];
  for (const ties of partners) {
    for (const [reaching, expected] of [["b", "b"], ["a", "a"], ["ab", "a"]] as const) {
      const world = settled(impatient({ ping: [GATEWAY] }, ties));
      const { pingInterval } = world.config.cluster;
      reachGateway(world, "ab");
      world.cuts.add("a>b#0").add("b>a#0");
      world.run(4 * pingInterval);
      reachGateway(world, reaching);
      world.run(2 * pingInterval);
      assert.equal(logged(world, "shrink") > 0, expected === "a");
      world.run(LONG);
      assert.equal(world.owner(), expected);
    }
  }
});

Deno.test("a SHRINK does not wait if the client network works, or the peer is silent", () => {
  const faults = [(it: World) => it.cuts.add("a>b#0"), (it: World) => it.crash("b")];
  for (const fault of faults) {
    const world = settled(impatient({ ping: [GATEWAY] }));
    new Switch(world);
    reachGateway(world, "ab");
    fault(world);
    world.until("the volume is degraded", () => logged(world, "shrink") > 0, 0.8 * DEADTIME);
  }
});
