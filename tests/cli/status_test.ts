import assert from "node:assert/strict";
import { formatBytes, formatDuration } from "../../src/base/format.ts";
import { pluginOutput, statusLines } from "./status_output.ts";
import { SAMPLE } from "../config/sample.ts";
import { DOCUMENT, HEALTHY, withApi, withDirectory } from "../status/fixtures.ts";
import { bascule, command } from "./program.ts";

const TABLE = `\
DOWN: 4 problems (2 planned)
cluster web, seen from node1: quorum, 2 of 3 votes (majority)

CRITICAL group-down
  Group mail is not running.
    no candidate is online
  Clients of mail are not served.

WARNING node-unreachable
  Node witness is unreachable.
  The cluster has 2 of 3 votes.
  Action: Bring back witness.
    1. On witness: Power on the machine, and check its network connections.
    2. On witness, run: systemctl start bascule

WARNING group-in-transition (planned)
  Group web is not serving on node1.
    ip:192.0.2.3/24 is suspended
  Clients of web are not served.

WARNING resync-running (planned)
  The replica of volume data on node2 is being resynchronized.
  Only node1 has all writes, so node2 cannot take over.

NODE     STATE    ROLE     LINKS
node1    online   data     1 of 1 up
node2    late     data     1 of 1 up
witness  offline  witness  0 of 0 up

GROUP  OWNER  STATE    CAN FAIL OVER
web    node1  running  no
mail   -      stopped  -

web: resources on node1: volume:data, ip:192.0.2.3/24 (suspended)
mail: no candidate is online

VOLUME  ROLE     DISK      CONNECTION  PEER   PEER DISK     OUT OF SYNC
data    Primary  UpToDate  SyncSource  node2  Inconsistent  3.0 GiB

data: resync to node2 [#####---------------] 25 %, 1.0 GiB of 4.0 GiB, 128 MiB/s, 24 s left

Nothing tests web and mail from outside. Set "endpoint" to check that clients are served.
`;

withApi("status prints tables, or the status document with --json", async ({ dir }) => {
  assert.deepEqual(await bascule("status", "--runtime-dir", dir), [0, TABLE, ""]);
  const [code, out, err] = await bascule("status", "--json", "--runtime-dir", dir);
  assert.deepEqual([code, err], [0, ""]);
  assert.deepEqual(JSON.parse(out), DOCUMENT);
});

withApi("status GROUP shows one group with its volumes, and all problems", async ({ dir }) => {
  const status = (...args: string[]) => bascule("status", ...args, "--runtime-dir", dir);
  const [code, web] = await status("web");
  assert.equal(code, 0);
  assert.match(web, /^DOWN: 4 problems[^]*^web +node1 +running[^]*^data +Primary/m);
  assert.doesNotMatch(web, /^mail/m);
  const { groups, volumes } = JSON.parse((await status("mail", "--json"))[1]);
  assert.deepEqual([groups, volumes], [[DOCUMENT.groups[1]], []]);
  assert.match((await status("news")).join(), /^2,,.*no group news. Configured groups: web, mail/);
});

withApi("status --watch prints the status repeatedly", async ({ dir }) => {
  const child = command("status", "--watch", "--json", "--runtime-dir", dir).spawn();
  let text = "";
  for await (const bytes of child.stdout) {
    text += new TextDecoder().decode(bytes);
    if (text.split("\n").length > 2) child.kill("SIGINT");
  }
  await child.stderr.cancel();
  await child.status;
  const lines = text.trim().split("\n");
  assert.ok(lines.length >= 2);
  for (const line of lines) assert.deepEqual(JSON.parse(line), DOCUMENT);
});

withApi(
  "standby, move and cleanup send the expected commands to the agent",
  async ({ dir, commands }) => {
    const config = `${dir}/bascule.toml`;
    await Deno.writeTextFile(config, SAMPLE);
    const [node = ""] = /(?<=\[nodes\.)[^\]]+/.exec(SAMPLE)!;
    const tell = (...args: string[]) => bascule(...args, "-c", config, "--runtime-dir", dir);
    assert.deepEqual(await tell("standby", "node2"), [0, "node2 is in standby mode\n", ""]);
    // The fake agent moves no groups, like a real one in maintenance mode.
    assert.deepEqual(
      await tell("standby", "node1"),
      [1, "node1 is in standby mode\n", "web is still running on node1\n"],
    );
    assert.equal(
      (await tell("unstandby", "--node", node))[1],
      `${node} has left standby mode and can run groups again\n`,
    );
    assert.equal((await tell("move", "web"))[1], "web has moved to node1\n");
    assert.equal((await tell("move", "web", "node2"))[1], "web has moved to node2\n");
    assert.match((await tell("unmove", "web"))[1], /^web now follows its prefer and failback/);
    assert.equal((await tell("cleanup", "web"))[1], "The failures of web have been cleared\n");
    assert.deepEqual(commands, [
      { type: "standby", node: "node2", on: true },
      { type: "standby", node: "node1", on: true },
      { type: "standby", node, on: false },
      { type: "move", group: "web" },
      { type: "move", group: "web", to: "node2" },
      { type: "unmove", group: "web" },
      { type: "cleanup", group: "web" },
    ]);
  },
);

withApi(
  "a refused command exits 1 and prints the cluster's reason",
  async ({ dir }) => {
    assert.deepEqual(await bascule("move", "web", "--runtime-dir", dir), [
      1,
      "",
      "web can run nowhere else\n",
    ]);
  },
  () => Promise.resolve("web can run nowhere else"),
);

withDirectory("commands explain how to start the agent if none is running", async (dir) => {
  for (const args of [["status"], ["status", "--watch"], ["move", "web"]]) {
    assert.deepEqual(await bascule(...args, "--runtime-dir", dir), [
      1,
      "",
      `no agent is listening on ${dir}/agent.sock. Start the agent with "systemctl start bascule" or "bascule run"\n`,
    ]);
  }
});

Deno.test("status shows a resync as a progress bar with its rate and remaining time", () => {
  const [volume] = DOCUMENT.volumes;
  const [peer] = volume!.peers;
  const line = (doneBytes: number, bytesPerSecond: number) => {
    const resync = { doneBytes, totalBytes: 1000, bytesPerSecond };
    const volumes = [{ ...volume!, peers: [{ ...peer!, resync }] }];
    return statusLines({ ...DOCUMENT, volumes }).at(-1)!;
  };
  assert.match(line(100, 0), /\[##-+\] 10 %, 100 B of 1\.0 KiB$/);
  assert.match(line(200, 100), /20 %, 200 B of 1\.0 KiB, 100 B\/s, 8 s left$/);
  assert.match(line(60, 10), /, 1 min 34 s left$/);
  assert.match(line(1000, 10), /\[#+\] 100 %, .* 0 s left$/);
});

Deno.test("sizes and durations are formatted compactly", () => {
  const sizes = [0, 999, 1000, 4096, 10_200, 1024 ** 2 - 1, 1.5 * 2 ** 30, 2 ** 60];
  assert.deepEqual(sizes.map(formatBytes), [
    "0 B",
    "999 B",
    "1.0 KiB",
    "4.0 KiB",
    "10 KiB",
    "1.0 MiB",
    "1.5 GiB",
    "1024 PiB",
  ]);
  assert.deepEqual([1, 59_000, 60_001, 3_599_000, 7_800_000].map(formatDuration), [
    "1 s",
    "59 s",
    "1 min 01 s",
    "59 min 59 s",
    "2 h 10 min",
  ]);
});

Deno.test("status shows each remedy with its node and command, and warns of data loss", () => {
  const text = statusLines({
    ...HEALTHY,
    quorum: { have: false, mode: "fencing", votes: 1, expected: 2, joint: false },
    nodes: [HEALTHY.nodes[0]!, { ...HEALTHY.nodes[1]!, state: "offline" }],
    groups: [{ ...HEALTHY.groups[0]!, state: "unknown" }],
  }).join("\n");
  assert.match(text, /^DOWN: 1 problem\n.*NO QUORUM.*\n\nCRITICAL waiting-for-peer\n/);
  assert.match(text, /Option 2 \(DESTROYS DATA on node2\)/);
  assert.match(text, /^ {4}2\. On node1, run: bascule volume promote data --force$/m);
});

Deno.test("status fits 100 columns with long names and long reasons", () => {
  const long = JSON.stringify({
    ...DOCUMENT,
    groups: [{ ...DOCUMENT.groups[0]!, failed: { node2: `${"x".repeat(250)} and\nmore` } }],
  }).replace(/node\d|"data"/g, (name) => name.replace(/\w+/, `$&${"-long".repeat(6)}`));
  assert.deepEqual(statusLines(JSON.parse(long)).filter((line) => line.length > 100), []);
});

Deno.test("a long command is continued on the next line", () => {
  const key = `/${"k".repeat(50)} y`;
  const nodes = HEALTHY.nodes.map((node, at) =>
    at < 2 ? node : { ...node, state: "offline" as const }
  );
  const lines = statusLines({
    ...HEALTHY,
    nodes,
    otherKey: true,
    otherKeyFrom: ["witness"],
    paths: { key, config: "" },
  });
  const at = lines.indexOf("    1. On node1, run:");
  assert.deepEqual(lines.slice(at + 1, at + 3).map((line) => line.trim()), [
    `scp -p '${key}' \\`,
    `'root@witness:${key}'`,
  ]);
});

withApi("health computes the verdict if the status has none", async ({ dir }) => {
  const [code, out, err] = await bascule("health", "--runtime-dir", dir);
  assert.deepEqual([code, err], [4, ""]);
  assert.match(out, /^DOWN: 4 problems \(2 planned\)\n\nCRITICAL group-down\n/);
  const [plugin, line] = await bascule("health", "--nagios", "--runtime-dir", dir);
  assert.equal(plugin, 2);
  assert.match(line, /^BASCULE CRITICAL - DOWN: Group mail is not running.* \(and 3 more\) \| /);
});

withDirectory("health without an agent fails, and is UNKNOWN as a plugin", async (dir) => {
  assert.equal((await bascule("health", "--runtime-dir", dir))[0], 1);
  const [code, out] = await bascule("health", "--nagios", "--runtime-dir", dir);
  assert.equal(code, 3);
  assert.match(out, /^BASCULE UNKNOWN - no agent is listening/);
  assert.equal((await bascule("health", "--nagios", "--no-such-option"))[0], 3);
});

Deno.test("the plugin output has one status line with performance data", () => {
  assert.deepEqual(pluginOutput(HEALTHY), {
    state: "OK",
    lines: [
      "BASCULE OK - cluster web has no problems | critical=0;;0;0 warnings=0;0;;0 votes=3;;;0;3 " +
      "nodes_online=3;;;0;3 groups_down=0;;0;0;1 failover_ready=1;;;0;1 out_of_sync=0B;;;0",
    ],
  });
  const groups = [{ ...HEALTHY.groups[0]!, failed: { node2: "a | b\nc" } }];
  const { state, lines } = pluginOutput({ ...HEALTHY, groups });
  assert.deepEqual([state, lines.join("\n").match(/[|\n]/g)], ["WARNING", ["|", "\n"]]);
  assert.equal(
    pluginOutput({ ...HEALTHY, stateFault: { cause: "state-full", text: "full" } }).state,
    "CRITICAL",
  );
});
