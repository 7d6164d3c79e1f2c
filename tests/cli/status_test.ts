import assert from "node:assert/strict";
import { formatBytes, formatDuration } from "../../src/status/amounts.ts";
import { statusLines } from "../../src/cli/inspect/status_table.ts";
import { SAMPLE } from "../config/sample.ts";
import { DOCUMENT, withApi, withDirectory } from "../status/fixtures.ts";
import { bascule, command } from "./program.ts";

const TABLE = `\
cluster web, seen from node1: quorum, 2 of 3 votes (majority)

NODE     STATE    ROLE     LINKS
node1    online   data     1 of 1 up
node2    late     data     1 of 2 up; down: udp://198.51.100.2:6940
witness  offline  witness  0 of 0 up

GROUP  OWNER  STATE    LOCAL RESOURCES
web    node1  running  volume:data, ip:192.0.2.3/24 (suspended)
mail   -      stopped  no candidate is online

VOLUME  ROLE     DISK      CONNECTION  PEER   PEER DISK     OUT OF SYNC
data    Primary  UpToDate  SyncSource  node2  Inconsistent  3.0 GiB

data: resync to node2 [#######-----------------------] 25 %, 1.0 GiB of 4.0 GiB, 128 MiB/s, 24 s left
`;

withApi("status shows tables, or the document", async ({ dir }) => {
  assert.deepEqual(await bascule("status", "--runtime-dir", dir), [0, TABLE, ""]);
  const [code, out, err] = await bascule("status", "--json", "--runtime-dir", dir);
  assert.deepEqual([code, err], [0, ""]);
  assert.deepEqual(JSON.parse(out), DOCUMENT);
});

withApi("status --watch shows it again and again", async ({ dir }) => {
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

withApi("operators' commands reach the agent", async ({ dir, commands }) => {
  const config = `${dir}/bascule.toml`;
  await Deno.writeTextFile(config, SAMPLE);
  const [node = ""] = /(?<=\[nodes\.)[^\]]+/.exec(SAMPLE)!;
  const tell = (...args: string[]) => bascule(...args, "-c", config, "--runtime-dir", dir);
  assert.deepEqual(await tell("standby", "node2"), [0, "node2 is in standby mode\n", ""]);
  // The agent of this test moves nothing, as one in maintenance.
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
});

withApi(
  "what the cluster refuses is an error with its reason",
  async ({ dir }) => {
    assert.deepEqual(await bascule("move", "web", "--runtime-dir", dir), [
      1,
      "",
      "web can run nowhere else\n",
    ]);
  },
  () => Promise.resolve("web can run nowhere else"),
);

withDirectory("without an agent every command says how to start one", async (dir) => {
  for (const args of [["status"], ["status", "--watch"], ["move", "web"]]) {
    assert.deepEqual(await bascule(...args, "--runtime-dir", dir), [
      1,
      "",
      `no agent is listening on ${dir}/agent.sock. Start the agent with "systemctl start bascule" or "bascule run"\n`,
    ]);
  }
});

Deno.test("a resync is a bar with its pace and the time left", () => {
  const [volume] = DOCUMENT.volumes;
  const [peer] = volume!.peers;
  const line = (doneBytes: number, bytesPerSecond: number) => {
    const resync = { doneBytes, totalBytes: 1000, bytesPerSecond };
    const volumes = [{ ...volume!, peers: [{ ...peer!, resync }] }];
    return statusLines({ ...DOCUMENT, volumes }).at(-1)!;
  };
  assert.match(line(100, 0), /\[###-+\] 10 %, 100 B of 1\.0 KiB$/);
  assert.match(line(200, 100), /20 %, 200 B of 1\.0 KiB, 100 B\/s, 8 s left$/);
  assert.match(line(60, 10), /, 1 min 34 s left$/);
  assert.match(line(1000, 10), /\[#+\] 100 %, .* 0 s left$/);
});

Deno.test("sizes and durations are short", () => {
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

Deno.test("the table names the nodes that a running group could not go to", () => {
  const [web] = DOCUMENT.groups;
  const groups = [{ ...web!, failed: { "node2": "it did not stop in order" } }];
  assert.equal(
    statusLines({ ...DOCUMENT, groups })[1],
    "web CANNOT FAIL OVER TO node2, where it failed: it did not stop in order. " +
      'For details, run "bascule explain web"',
  );
});

Deno.test("the table says what is unusual about a pair, and the way on", () => {
  const lines = (quorum: Partial<typeof DOCUMENT["quorum"]>) =>
    statusLines({ ...DOCUMENT, quorum: { ...DOCUMENT.quorum, mode: "fencing", ...quorum } })
      .slice(1, 3).join("\n");
  assert.match(
    lines({ have: false, joint: false }),
    /IS WAITING FOR ITS PEER[^]*bascule volume promote/,
  );
  assert.match(lines({ joint: true, solo: "node1" }), /node1 is running the cluster alone/);
  const fence = { node: "node2", state: "failed", attempts: 3, detail: "no answer" } as const;
  assert.match(
    lines({ joint: true, fence }),
    /node2 COULD NOT BE FENCED \(3 attempts\): no answer[^]*bascule confirm-off node2/,
  );
  assert.equal(
    lines({ joint: true }).startsWith("\n"),
    true,
    "an ordinary pair shows nothing more",
  );
});
