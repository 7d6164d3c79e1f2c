import assert from "node:assert/strict";
import { parseConfig } from "../../src/config/parse.ts";
import type { Config } from "../../src/config/types.ts";
import {
  FAULT_OPTIONS,
  type FaultOption,
  FaultOptionError,
  parseFaultOption,
} from "../../src/sim/faults/fault_options.ts";
import { type EndState, type Entry, whatIf } from "../../src/sim/what_if.ts";

const SAMPLE_FILE = new URL("../../config/bascule.toml", import.meta.url).pathname;

function configOf(text: string): Config {
  const { config, problems } = parseConfig(text, "bascule.toml");
  assert.ok(config, JSON.stringify(problems));
  return config;
}

const sample = () => configOf(Deno.readTextFileSync(SAMPLE_FILE));

/** A configuration with two links and three groups, which have two volumes, one volume and none. */
const many = () =>
  configOf(`
[cluster]
name = "many"
key_file = "/etc/bascule/key"
keepalive = "200ms"
deadtime = "1s"
quorum = "majority"
[nodes.node-a]
links = ["udp://10.0.1.1:6940", "udp://10.0.2.1:6940"]
[nodes.node-b]
links = ["udp://10.0.1.2:6940", "udp://10.0.2.2:6940"]
[nodes.c]
witness = true
links = ["udp://10.0.1.3:6940", "udp://10.0.2.3:6940"]
${
    ["one", "two", "three"].map((name, index) => `
[volumes.${name}]
size = "1TiB"
[volumes.${name}.replicas]
node-a = { disk = "/dev/a${index}", address = "10.0.2.1:${7000 + index}" }
node-b = { disk = "/dev/a${index}", address = "10.0.2.2:${7000 + index}" }`).join("\n")
  }
[groups.web]
prefer = ["node-a"]
resources = ["volume:one", "volume:two", "ip:10.0.9.1/24"]
[groups.mail]
prefer = ["node-b"]
resources = ["volume:three", { kind = "process", name = "mail", command = ["/bin/mail"] },
  "systemd:postfix", "lsb:filter", "heartbeat:Xinetd::pop3", "ocf:heartbeat:dovecot"]
[groups.plain]
prefer = ["node-b", "node-a"]
resources = ["ip:10.0.9.3/24"]
`);

function play(
  config: Config,
  happenings: readonly (readonly [FaultOption, string])[],
  until: number,
): EndState & { lines: Entry[] } {
  const lines: Entry[] = [];
  const faults = happenings.map(([kind, words]) => parseFaultOption(kind, words, config));
  const end = whatIf(config, { happenings: faults, until, seed: 1 }, (entry) => lines.push(entry));
  assert.equal(end.violation, null);
  return { ...end, lines };
}

Deno.test("simulating a crash shows the new active node, the reason and the outage", () => {
  const { lines, outages, groups, nodes } = play(sample(), [
    ["crash", "node1@5s"],
    ["restart", "node1@30s"],
  ], 60_000);
  const take = lines.find(({ rule }) => rule === "take")!;
  assert.equal(take.who, "node2");
  assert.match(take.text, /The lease of node1 has expired/);
  assert.ok(take.at > 7700 && take.at < 8300, `${take.at}`);
  assert.equal(outages.length, 1);
  const [{ from, to, before, after }] = outages as [EndState["outages"][0]];
  assert.deepEqual([before, after, from], ["node1", "node2", 5000]);
  assert.ok(to - from < 3300, `${to - from} ms`);
  assert.deepEqual(groups, [{ name: "web", state: "running on node2" }]);
  assert.ok(nodes.every(({ state }) => state.startsWith("running")));
});

Deno.test("the loss of the active node's client network is an outage until the group has moved", () => {
  for (const happening of [["cut", "node1-*/0@5s"], ["unplug", "node1@5s"]] as const) {
    const { outages } = play(sample(), [[...happening]], 15_000);
    assert.deepEqual(outages.map(({ from, after }) => [from, after]), [[5000, "node2"]]);
    assert.ok(outages[0]!.to < 10_000, JSON.stringify(outages));
  }
});

Deno.test("healing all paths also reconnects the cables that were pulled", () => {
  const { outages } = play(sample(), [["unplug", "node1@5s"], ["heal", "all@5500ms"]], 12_000);
  assert.deepEqual(outages.map(({ after }) => after), ["node1"]);
});

Deno.test("the loss of the witness, or of a link that no client needs, causes no outage", () => {
  for (const words of ["node2-*/0@5s", "witness-*@5s", "node1>node2/1@5s"]) {
    const { outages, lines } = play(sample(), [["cut", words]], 30_000);
    assert.deepEqual(outages, [], words);
    assert.ok(lines.some(({ rule }) => rule === "link-down"), words);
  }
});

Deno.test("cutting a link also cuts the replication that uses its addresses", () => {
  // All three volumes are replicated on the network of link 1.
  const { volumes } = play(many(), [["cut", "node-a-node-b/1@5s"]], 20_000);
  for (const { state } of volumes) assert.doesNotMatch(state, /, Connected/);
  const other = play(many(), [["cut", "node-a-node-b/0@5s"]], 20_000);
  for (const { state } of other.volumes) assert.match(state, /, Connected/);
});

Deno.test("all groups and volumes of a crashed node fail over", () => {
  const { groups, volumes, outages } = play(many(), [
    ["move", "plain>node-a@2s"],
    ["crash", "node-a@5s"],
  ], 30_000);
  assert.deepEqual(groups.map(({ state }) => state), [
    "running on node-b",
    "running on node-b",
    "running on node-b",
  ]);
  assert.ok(volumes.every(({ state }) => state.includes("node-b: Primary")));
  assert.deepEqual([...new Set(outages.map(({ group }) => group))].sort(), ["plain", "web"]);
});

Deno.test("the final state explains why no node can run a group", () => {
  const { groups, outages } = play(sample(), [
    ["crash", "node1@5s"],
    ["crash", "witness@5s"],
  ], 30_000);
  assert.match(groups[0]!.state, /not running; .*No quorum/);
  assert.equal(outages[0]!.to, Infinity);
});

Deno.test("every fault option accepts the syntax that its help text shows", () => {
  const config = sample();
  for (const [kind, words] of Object.entries(FAULT_OPTIONS)) {
    const filled = words.replace(/^NODE-NODE/, "node1-witness").replace(/^NODE/, "node1")
      .replace("[/LINK]", "/1").replace("/VOLUME", "/data").replace("GROUP", "web")
      .replace("[>NODE]", ">node2").replaceAll("TIME", "1500ms");
    assert.equal(parseFaultOption(kind as FaultOption, filled, config).at, 1500, filled);
  }
});

Deno.test("invalid fault arguments are rejected with a hint", () => {
  const bad = (kind: FaultOption, words: string, message: RegExp) =>
    assert.throws(() => parseFaultOption(kind, words, sample()), (error) => {
      assert.ok(error instanceof FaultOptionError);
      assert.match(error.message, message);
      return true;
    });
  bad("crash", "node1", /the time is missing\. Use --crash NODE@TIME/);
  bad("crash", "nodde1@5s", /no node named nodde1\. Did you mean node1\?/);
  bad("crash", "node1@5", /"5" has no unit/);
  bad("cut", "node1@5s", /expected two node names.*The nodes are node1, node2, witness/);
  bad("cut", "node1-witness/7@5s", /no link named 7\. The links are 0, 1, and r/);
  bad("freeze", "node1@5s", /the duration is missing/);
  bad("move", "wob@5s", /no group named wob\. Did you mean web\?/);
  bad("fail-disk", "witness@5s", /witness has no replica/);
});
