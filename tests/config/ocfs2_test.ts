/** The table `[ocfs2]`, and the mounts of a group that runs on every node. */
import assert from "node:assert/strict";
import { mountOf } from "../../src/config/groups/mounts.ts";
import { attributesOf } from "../../src/resource/mount/o2cb.ts";
import { diffLines } from "./diff_lines.ts";
import { configOf, type Edit, edited, problemsOf } from "./sample.ts";

const TABLE = "[ocfs2]\nnodes = { a = 1, b = 2 }\n";
const GROUP = `[groups.files]
everywhere = true
resources = ["volume:data", { kind = "mount", path = "/srv", type = "ocfs2" }]
`;
const text = (...edits: Edit[]) =>
  edited(['"20GiB"', '"20GiB"\nshared = true'], ['  "volume:data",\n', ""], [
    "[groups.web]",
    `${TABLE}${GROUP}[groups.web]`,
  ], ...edits);
const setting = (line: string): Edit => ["[ocfs2]", `[ocfs2]\n${line}`];
const settingsOf = (...edits: Edit[]) => mountOf(configOf(text(...edits)).groups, "data")!.ocfs2!;

Deno.test("OCFS2 uses the replication network unless addresses are given", () => {
  assert.deepEqual(problemsOf(text()), []);
  const { nodes } = settingsOf(
    ["192.0.2.1:6941", "198.51.100.1:6941"],
    [
      "[nodes.w]",
      '[nodes.c]\nlinks = ["udp://192.0.2.4:6940", "udp://198.51.100.4:6940"]\n[nodes.w]',
    ],
    ["b = 2 }", "b = 7, c = 3 }"],
    setting('addresses = { b = "203.0.113.2" }'),
  );
  assert.deepEqual(nodes.map(({ address }) => address), [
    "198.51.100.1",
    "198.51.100.4",
    "203.0.113.2",
  ]);
});

Deno.test("the default of dead_after outlasts an eviction", () => {
  assert.equal(settingsOf().deadAfter, 60_000);
  assert.equal(settingsOf(['deadtime = "1s"', 'deadtime = "10s"']).deadAfter, 90_000);
});

Deno.test("each unsafe or incomplete OCFS2 setting is one error", () => {
  const cases: [Edit, RegExp][] = [
    [[TABLE, ""], /add the table \[ocfs2\] with nodes = \{ a = 1, b = 2 \}/],
    [[', type = "ocfs2"', ""], /would destroy an ordinary file system/],
    [setting("port = 65535"), /65534/],
    [['"ocfs2"', '"xfs"'], /supported cluster file systems are/],
    [['"ocfs2"', '"ocfs2", fsck = "always"'], /cannot be checked/],
    [['"ocfs2"', '"ocfs2", options = "noatime,nocluster"'], /option nocluster/],
    [
      [
        '"ocfs2" }',
        '"ocfs2" }, { kind = "ocf", agent = "heartbeat:Filesystem", parameters.device = "/dev/nbd0" }',
      ],
      /without cluster locks/,
    ],
    [[", b = 2", ""], /ocfs2.nodes.b: this key is missing/],
    [["b = 2", "b = 1"], /node number 1 is already used/],
    [["b = 2", "b = 17"], /not between 1 and 16/],
    [["b = 2", "b = 2, nobody = 3"], /unknown key/],
    [setting('dead_after = "29s"'), /at least "30s"/],
    [setting('dead_after = "2h"'), /too long/],
    [setting('addresses = { a = "2001:db8::1" }'), /not an IPv4 address/],
    [setting('addresses = { a = "192.0.2.2" }'), /192.0.2.2:7777 is already used/],
  ];
  for (const [edit, expected] of cases) {
    const problems = problemsOf(text(edit));
    assert.equal(problems.length, 1, `${edit}: ${problems}`);
    assert.match(problems[0]!, expected);
    assert.doesNotMatch(problems[0]!, /warning/);
  }
});

Deno.test("a push remounts OCFS2 for new settings, but cannot renumber a node", () => {
  const push = (edit: Edit) => diffLines(configOf(text()), configOf(text(edit)), "a");
  const { refused, groups } = push(setting("port = 7778"));
  assert.deepEqual([refused, groups?.[0]?.restarts], [[], ["mount:/srv"]]);
  assert.match(
    push(["b = 2", "b = 3"]).refused.join(),
    /was b = 2, becomes b = 3: .*stop the agents/,
  );
});

Deno.test("o2cb is configured with all 16 node numbers, and its network timeout is at least its disk timeout", () => {
  // Breaks when a node could mount beside one that its configuration does not list.
  const attributes = attributesOf(settingsOf(), "b");
  const named = (end: string) => [...attributes].filter(([path]) => path.endsWith(end));
  assert.equal(new Set(named("/ipv4_address").map(([, value]) => value)).size, 16);
  assert.deepEqual(named("/local").filter(([, value]) => value === "1"), [["node/2-b/local", "1"]]);
  assert.equal(attributes.get("heartbeat/dead_threshold"), "31");
  assert.equal(attributes.get("idle_timeout_ms"), "60000");
});

Deno.test("a dead_after that is too short for disk_timeout causes a warning", () => {
  assert.match(problemsOf(text(setting('dead_after = "30s"'))).join(), /warning: .*disk_timeout/);
  assert.deepEqual(problemsOf(text(setting('dead_after = "40s"'))), []);
});

Deno.test("a dead_after that is too short for fencing causes a warning", () => {
  // Breaks when the survivor's write timeout can expire unannounced while it waits to fence.
  const found = (...edits: Edit[]) =>
    problemsOf(text(
      ['"majority"', '"fencing"'],
      ['[nodes.w]\nwitness = true\nlinks = ["udp://192.0.2.9:6940"]', ""],
      ...["[nodes.a]", "[nodes.b]"].map((it): Edit => [it, `${it}\nfence.command = ["/bin/off"]`]),
      ...edits,
    )).join();
  const slow: Edit = ["[cluster]", '[cluster]\nfence_delay = "20s"'];
  assert.match(found(slow), /warning: .*before fencing has finished.*"111s"/);
  assert.equal(found() + found(slow, setting('dead_after = "111s"')), "");
});

Deno.test("the manual's settings for a shorter pause are the minimum, and cause no warning", () => {
  const found = (deadAfter: string) =>
    problemsOf(text(
      ['deadtime = "1s"', 'deadtime = "3s"'],
      ["shared = true", 'shared = true\ndisk_timeout = "24s"'],
      setting(`dead_after = "${deadAfter}"`),
    )).join();
  assert.equal(found("34s"), "");
  assert.match(found("33s"), /at least "34s"/);
});

Deno.test("a dead_after of less than 30 s causes a warning, even if the volume's timeouts allow it", () => {
  const timeouts = 'shared = true\nattach_timeout = "4s"\ntimeout = "4s"\ndisk_timeout = "8s"';
  const found = (deadAfter: string) =>
    problemsOf(text(["shared = true", timeouts], setting(`dead_after = "${deadAfter}"`))).join();
  assert.match(found("18s"), /warning: .*heavy load.*at least "30s"/);
  assert.equal(found("30s"), "");
});
