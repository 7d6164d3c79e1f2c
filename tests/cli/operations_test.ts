import assert from "node:assert/strict";
import { differenceLines } from "../../src/admin/config_differences.ts";
import { changeLine, outcomeLines } from "../../src/cli/config/config_push.ts";
import { explainGroup } from "../../src/cli/inspect/explain_group.ts";
import { healthOf } from "../../src/status/health/health.ts";
import { statusLines } from "./status_output.ts";
import type { GroupOutage } from "../../src/status/incidents/group_outages.ts";
import type { GroupStatus, StatusDocument } from "../../src/status/types.ts";
import { configOf, SAMPLE } from "../config/sample.ts";
import { DOCUMENT, HEALTHY, note, RUNNING, withApi } from "../status/fixtures.ts";
import { bascule } from "./program.ts";

const CONFIG = RUNNING;

const WEB: GroupStatus = {
  name: "web",
  owner: "node1",
  state: "running",
  epoch: 7,
  resources: [],
  why: {
    action: "none",
    to: "node2",
    rule: "connectivity-soon",
    text: "node2 reaches 1 of 1 ping targets, node1 0: the group goes there if that lasts",
    known: { own: 0, reaches: 1 },
  },
  candidates: [
    { node: "node2", against: null, reaches: 1, of: 1 },
    { node: "node1", against: null, reaches: 0, of: 1 },
    { node: "node3", against: "failed the group (it exited)", reaches: null, of: 1 },
  ],
  failures: { "node3": { reason: "it exited", count: 2, againIn: 90_000 } },
};

Deno.test("explain suggests cleanup for a ban that does not expire", () => {
  const group = {
    ...WEB,
    candidates: [],
    failures: { b: { reason: "it did not stop", count: 1 } },
  };
  const line = '  failed     on b once: banned until you run "bascule cleanup web"';
  assert.equal(explainGroup(DOCUMENT, group, { events: [] }).at(-1), line);
});

Deno.test("explain --verbose shows the facts, the rule, every candidate and the recent events", () => {
  const decision = {
    ...note("it is taken"),
    id: 3,
    node: "node1",
    time: "2026-11-25T10:00:00Z",
  };
  assert.deepEqual(explainGroup(DOCUMENT, WEB, { events: [decision] }, { verbose: true }), [
    "web: running on node1",
    "  seen from  node1, with quorum (2 of 3 votes)",
    "  because    node2 reaches 1 of 1 ping targets, node1 0: the group goes there if that lasts",
    "  epoch      7",
    "  decision   none node2 (rule connectivity-soon)",
    "  known      own=0, reaches=1",
    "  nodes      node2  can take over                 reaches 1 of 1 ping targets",
    "             node1  is the active node            reaches 0 of 1 ping targets",
    "             node3  failed the group (it exited)  pings not measured",
    '  failed     on node3 2 times: banned for another 90 s, or until you run "bascule cleanup web"',
    "  recent events on node1",
    "    2026-11-25T10:00:00Z take: it is taken [epoch=4, sole=true]",
  ]);
});

const SETTLED: GroupStatus = {
  ...HEALTHY.groups[0]!,
  epoch: 7,
  why: { action: "none", rule: "serving", text: "node1 is the active node", known: { epoch: 7 } },
};
const FAILOVER: GroupOutage = {
  group: "web",
  state: "over",
  at: 0,
  end: 1200,
  from: "node2",
  to: "node1",
  move: "failover",
  cause: "node2 stopped responding",
  planned: false,
};
const EVENT = {
  ...note("Failover: group web moved from node2 to node1 because node2 stopped responding"),
  id: 3,
  node: "node1",
  time: "2026-11-25T10:00:00Z",
  rule: "failover",
};

function explained(change: Partial<GroupStatus>, cluster: Partial<StatusDocument> = {}): string[] {
  const group = { ...SETTLED, ...change };
  const document = { ...HEALTHY, groups: [group], ...cluster };
  const history = { events: [EVENT], outages: [{ ...FAILOVER, at: -5000 }, FAILOVER] };
  return explainGroup({ ...document, health: healthOf(document) }, group, history);
}

Deno.test("explain describes a healthy group in a few lines without internal terms", () => {
  const lines = [
    "web: running on node1",
    "  nodes      node1  is the active node",
    "             node2  can take over",
  ];
  assert.deepEqual(explained({}), [
    ...lines,
    "  outage     1970-01-01T00:00:00.000Z: Group web was down for 1.2 s",
    "             Failover from node2 to node1, because node2 stopped responding.",
  ]);
});

Deno.test("explain keeps the cause of a failover after which the requests still fail", () => {
  const requests = { ...FAILOVER, at: FAILOVER.end!, end: 9000, cause: "the requests failed" };
  const lines = explainGroup(HEALTHY, SETTLED, { events: [], outages: [FAILOVER, requests] });
  assert.match(lines.join(), /stopped responding.*the requests failed/);
});

// Breaks when the short text hides a reason for which the group could not fail over.
Deno.test("explain adds the reasons and the events if anything is wrong with a group", () => {
  const cases: [string[], RegExp][] = [
    [explained({}, { maintenance: true }), /seen from .* in maintenance mode/],
    [explained({}, { quorum: { ...HEALTHY.quorum, have: false } }), /WITHOUT QUORUM/],
    [explained({ why: WEB.why! }), /because +node2 reaches/],
    [
      explained({ unready: { node2: "nginx is missing" } }),
      /group-unready: .*nginx.*node2 +is a candidate/s,
    ],
    [explained({}, { volumes: DOCUMENT.volumes }), /failover +not possible: /],
  ];
  for (const [lines, expected] of cases) {
    const text = lines.join("\n");
    assert.match(text, expected);
    assert.match(text, /recent events on node1\n.* failover: Failover/);
    assert.doesNotMatch(text, /epoch|decision|known/);
  }
});

withApi("explain combines the agent's status with its event log", async ({ dir, journal }) => {
  for (let i = 0; i < 30; i++) journal.append(note(`decision ${i}`));
  journal.append({ ...note("of another group"), group: "mail" });
  const [code, out] = await bascule("explain", "web", "--last", "3", "--runtime-dir", dir);
  assert.equal(code, 0);
  assert.deepEqual(out.match(/decision \d+/g), ["decision 27", "decision 28", "decision 29"]);
  const [, json] = await bascule("explain", "--json", "--runtime-dir", dir);
  const { groups } = JSON.parse(json);
  assert.deepEqual(groups.map(({ name }: { name: string }) => name), ["web", "mail"]);
  assert.equal(groups[1].decisions[0].text, "of another group");
  assert.deepEqual(await bascule("explain", "wbe", "--runtime-dir", dir), [
    2,
    "",
    "there is no group wbe. Configured groups: web, mail\n" +
    "wbe is not a problem code, an event rule or a configuration key\n",
  ]);
  assert.match(
    (await bascule("explain", "deadtime", "--runtime-dir", dir))[1],
    /^Configuration key/,
  );
});

withApi(
  "maintenance and config push send the expected commands to the agent",
  async ({ dir, commands }) => {
    const config = `${dir}/bascule.toml`;
    await Deno.writeTextFile(config, SAMPLE);
    const tell = (...args: string[]) => bascule(...args, "-c", config, "--runtime-dir", dir);
    // This cluster decides by majority, so a warning about fencing would not apply.
    assert.match((await tell("maintenance", "on"))[1], /^maintenance is on: no group .*\n$/);
    assert.match((await tell("maintenance", "off"))[1], /maintenance is off/);
    assert.equal((await tell("maintenance", "off", "--force"))[0], 0);
    assert.equal((await tell("maintenance", "on", "--force"))[0], 2);
    assert.equal((await tell("maintenance", "status"))[1], "maintenance is off\n");
    const [code, out, err] = await tell("config", "push");
    assert.deepEqual([code, err], [0, ""]);
    assert.match(out, /is applied/);
    const { hash } = configOf(SAMPLE);
    assert.deepEqual(commands, [
      { type: "maintenance", on: true },
      { type: "maintenance", on: false },
      { type: "maintenance", on: false, force: true },
      { type: "push", hash },
    ]);
    await Deno.writeTextFile(config, SAMPLE.replace("[cluster]", "[clutter]"));
    assert.equal((await tell("config", "push"))[0], 2);
    assert.equal(commands.length, 4);
  },
);

Deno.test("config push lists the differences, the result and the agents to restart", () => {
  const differing = { ...CONFIG, live: ["x"], restart: ["y"], refused: ["z"] };
  assert.deepEqual(differenceLines(CONFIG), [
    "The configuration file matches the running configuration",
  ]);
  assert.deepEqual(differenceLines(differing).slice(1), [
    "  x",
    "  y (requires an agent restart)",
    "  z (cannot be pushed)",
  ]);
  const nodes = DOCUMENT.nodes.map((node) => ({
    ...node,
    voter: true,
    config: node.name === "node2" ? "aaaa" : "bbbb",
  }));
  assert.deepEqual(outcomeLines({ ...DOCUMENT, nodes, config: CONFIG }, "bbbb"), [
    "Configuration bbbb is applied. Voters: node1, node2, witness",
    "An agent restart is required for the changes to take effect on: node2. " +
    'Run "bascule restart" on each of these nodes, one at a time (its groups keep running)',
  ]);
  const [, handover] = outcomeLines({ ...DOCUMENT, nodes }, "bbbb", [
    { kind: "removed", section: "groups" },
  ]);
  assert.match(handover!, /systemctl restart bascule.*move to another node/);
  const change = {
    group: "web",
    isNew: false,
    keeps: ["k"],
    stops: [],
    restarts: ["r"],
    starts: ["s"],
  };
  assert.equal(changeLine(change, DOCUMENT), "web: node1 keeps k; restarts r; starts s");
  assert.match(
    changeLine({ ...change, leaves: ["node1", "node2"] }, DOCUMENT),
    /may no longer run the group/,
  );
});

Deno.test("status shows maintenance mode and the ping targets that a node cannot reach", () => {
  const reach = { "192.0.2.254": false, "192.0.2.253": true };
  const nodes = DOCUMENT.nodes.map((node) => ({ ...node, reach }));
  const text = statusLines({ ...DOCUMENT, config: CONFIG, maintenance: true, nodes, groups: [WEB] })
    .join("\n");
  assert.match(text, /^WARNING maintenance \(planned\)$[^]*run: bascule maintenance off$/m);
  assert.match(text, /node1 cannot ping 192\.0\.2\.254\.[^]*PINGS\nnode1 .* 1 of 2$/m);
});

withApi(
  "commands reach a running agent while the configuration file is invalid",
  async ({ dir }) => {
    const file = `${dir}/bascule.toml`;
    // Try an invalid value and a syntax error.
    for (const mistake of ['[cluster]\ndeadtime = "soon"\n', "[cluster]\nname = web\n"]) {
      await Deno.writeTextFile(file, `${mistake}[paths]\n# runtime = "/x"\nruntime = "${dir}"\n`);
      const [code, out, err] = await bascule("status", "-c", file);
      assert.deepEqual([code, err], [0, ""]);
      assert.match(out, /^cluster /m);
    }
    assert.deepEqual(await bascule("unstandby", "-c", file), [
      0,
      "node1 has left standby mode and can run groups again\n",
      "",
    ]);
    assert.match((await bascule("volume", "status", "-c", file))[1], /data +Primary/);
    // Without an agent's socket, the command reports the error in the file.
    await Deno.writeTextFile(file, `[cluster]\nname = web\n[paths]\nruntime = "${dir}/none"\n`);
    const [code, , err] = await bascule("status", "-c", file);
    assert.equal(code, 2);
    assert.match(err, /a string needs quotes/);
  },
);
