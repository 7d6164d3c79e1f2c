import assert from "node:assert/strict";
import { configOf, type Edit, edited, problemsOf, reports } from "./sample.ts";

// Tests the messages for errors in `[cluster]`, and for invalid keys in general.

reports("a duration without a unit", [['"1s"', '"90"']], [
  '5:12: cluster.deadtime: "90" has no unit; write "90ms" or "90s"',
]);

reports("a duration that is written as a bare number", [['"200ms"', "200"]], [
  '4:13: cluster.keepalive: "200" has no unit; write "200ms" or "200s"',
]);

reports("a duration with an unknown unit", [['"1s"', '"1 day"']], [
  '5:12: cluster.deadtime: "day" is not a unit of time; use one of ms, s, m, h',
]);

reports("a malformed duration", [['"1s"', '"soon"']], [
  '5:12: cluster.deadtime: "soon" is not a duration; write a number and a unit, as in "200ms"',
]);

reports("a duration with a fraction of a millisecond", [['"1s"', '"1000.5ms"']], [
  '5:12: cluster.deadtime: "1000.5ms" is not a whole number of milliseconds; round it',
]);

reports("a duration that is too long", [['"1s"', '"600h"']], [
  '5:12: cluster.deadtime: "600h" is too long; the longest duration is 24 days ("576h")',
]);

reports("a keepalive of zero", [['"200ms"', '"0ms"']], [
  "4:13: cluster.keepalive: 0ms is too short; the minimum is 10ms",
]);

reports("a deadtime below twice the keepalive", [['"1s"', '"300ms"']], [
  "5:12: cluster.deadtime: 300ms is shorter than twice the keepalive, so one lost heartbeat " +
  'could cause a failover; write at least "400ms"',
]);

reports("a warntime shorter than the keepalive", [[
  'deadtime = "1s"',
  `warntime = "100ms"\ndeadtime = "1s"`,
]], ['5:12: cluster.warntime: 100ms is shorter than the keepalive; write at least "200ms"']);

reports("a warntime longer than the deadtime", [[
  'deadtime = "1s"',
  `warntime = "2s"\ndeadtime = "1s"`,
]], [
  '5:12: cluster.warntime: 2s is longer than the deadtime; write at most "1s"',
]);

reports("an initdead or shrink_after shorter than the deadtime", [[
  'deadtime = "1s"',
  `deadtime = "1s"\ninitdead = "500ms"\nshrink_after = "999ms"`,
]], [
  '6:12: cluster.initdead: 500ms is shorter than the deadtime; write at least "1s"',
  '7:16: cluster.shrink_after: 999ms is shorter than the deadtime; write at least "1s"',
]);

const NO_WITNESS: Edit = [`[nodes.w]\nwitness = true\nlinks = ["udp://192.0.2.9:6940"]\n`, ""];
const FENCES: readonly Edit[] = [
  ["[nodes.a]", '[nodes.a]\nfence = { command = ["/sbin/off", "a"] }'],
  ["[nodes.b]", '[nodes.b]\nfence = [{ command = ["/sbin/off", "b"], timeout = "5s" }]'],
];

reports("the split-brain risk of survivor mode", [['"majority"', '"survivor"'], NO_WITNESS], [
  '6:10: cluster.quorum: warning: with quorum = "survivor", a network partition causes split ' +
  "brain: both nodes become active with the same virtual IP addresses, their data diverges, " +
  'and the writes of one node are eventually lost; to prevent this, use "fencing", or ' +
  '"majority" with a witness',
]);

reports("the data-loss risk of boot_alone", [
  ['"majority"', '"survivor"\nboot_alone = true'],
  NO_WITNESS,
], [
  '6:10: cluster.quorum: warning: with quorum = "survivor", a network partition causes split ' +
  "brain: both nodes become active with the same virtual IP addresses, their data diverges, " +
  'and the writes of one node are eventually lost; to prevent this, use "fencing", or ' +
  '"majority" with a witness',
  "7:14: cluster.boot_alone: warning: with boot_alone = true, a node that boots while the " +
  "other node is down serves its own copy of the data, which may be missing everything that " +
  "the other node wrote in the meantime",
]);

reports(
  "fencing without a fence method",
  [['"majority"', '"fencing"'], NO_WITNESS],
  [["8", "a"], ["10", "b"]].map(([line, node]) =>
    `${line}:8: nodes.${node}.fence: this key is missing, and with quorum = "fencing" the other ` +
    `node must be able to fence ${node}; add fence = { agent = "ipmilan", parameters = { … } }, ` +
    'or fence = { command = ["/usr/local/sbin/power", "off"] } with a command that exits with ' +
    `status 0 only when ${node} is confirmed to be powered off or power-cycled`
  ),
);

reports("fencing with a witness", [['"majority"', '"fencing"'], ...FENCES], [
  '8:2: nodes: quorum = "fencing" requires exactly two data nodes, but w is a witness; write ' +
  'quorum = "majority", which is safer, or remove all but two nodes',
]);

reports("a fence command with a relative path, and an empty list of fence methods", [
  ['"majority"', '"fencing"'],
  NO_WITNESS,
  ["[nodes.a]", '[nodes.a]\nfence = { command = ["ipmitool", "off"] }'],
  ["[nodes.b]", "[nodes.b]\nfence = []"],
], [
  '9:21: nodes.a.fence.command: "ipmitool" is not an absolute path; start it with /, so that ' +
  "the command does not depend on the agent's PATH or working directory",
  "12:9: nodes.b.fence: the array of methods is empty; list at least 1",
]);

reports("keys that have no effect in the selected quorum mode", [
  ['"majority"', '"majority"\nfence_delay = "1s"\nboot_alone = false'],
  FENCES[0]!,
], [
  '7:15: cluster.fence_delay: warning: this key has no effect with quorum = "majority"; remove it',
  '8:14: cluster.boot_alone: warning: this key has no effect with quorum = "majority"; remove it',
  '11:9: nodes.a.fence: warning: with quorum = "majority", only "bascule fence" uses this key; ' +
  "remove it, or set requires_fence = true in a group",
]);

Deno.test("configuration: fence accepts a single method or an array of methods", () => {
  const { cluster, nodes } = configOf(edited(
    ['"majority"', '"fencing"\nfence_delay = "2s"'],
    NO_WITNESS,
    ...FENCES,
  ));
  assert.equal(cluster.fenceDelay, 2000);
  assert.deepEqual(nodes.map(({ fence }) => fence), [
    [{ command: ["/sbin/off", "a"], timeout: 30_000 }],
    [{ command: ["/sbin/off", "b"], timeout: 5000 }],
  ]);
});

Deno.test("configuration: a cluster can have 16 nodes including witnesses, but not 17", () => {
  const more = Array.from(
    { length: 13 },
    (_, i) => `[nodes.w${i}]\nwitness = true\nlinks = ["udp://192.0.2.${20 + i}:6940"]\n`,
  );
  const text = edited(["[nodes.w]", more.join("") + "[nodes.w]"]);
  assert.equal(configOf(text).nodes.length, 16);
  const tooMany = text.replace(
    "[nodes.w]",
    '[nodes.x]\nlinks = ["udp://192.0.2.50:6940"]\n[nodes.w]',
  );
  assert.match(problemsOf(tooMany).join("\n"), /17 nodes are too many; a cluster has at most 16/);
});

reports("an unknown quorum mode", [['"majority"', '"most"']], [
  '6:10: cluster.quorum: "most" is not a valid value; write "majority" or "fencing" or "survivor"',
]);

reports("an invalid cluster name", [['"web"', '"we b"']], [
  '2:8: cluster.name: "we b" is not a valid name; use at most 64 letters, digits, dots, ' +
  "hyphens and underscores, starting with a letter or digit",
]);

reports("a key file with a relative path", [['"/etc/bascule/key"', '"key"']], [
  '3:12: cluster.key_file: "key" is not an absolute path; start it with /',
]);

reports("a path that refers to a parent directory", [['"/etc/bascule/key"', '"/etc/../key"']], [
  '3:12: cluster.key_file: "/etc/../key" contains ".."; write the path without it',
]);

const NO_KEEPALIVE: Edit = ['keepalive = "200ms"', ""];
const NO_DEADTIME: Edit = ['deadtime = "1s"', ""];
const NO_QUORUM: Edit = ['quorum = "majority"', ""];

Deno.test("omitting a key of [cluster] gives the same hash as specifying its default", () => {
  const short = edited(['key_file = "/etc/bascule/key"', ""], NO_KEEPALIVE, NO_DEADTIME, NO_QUORUM);
  assert.deepEqual(problemsOf(short), []);
  assert.equal(configOf(short).hash, configOf(edited()).hash);
});

Deno.test("the default keepalive is shortened to fit a short deadtime", () => {
  const keepaliveFor = (deadtime: string) =>
    configOf(edited(NO_KEEPALIVE, ['"1s"', `"${deadtime}"`])).cluster.keepalive;
  assert.deepEqual(["10s", "1s", "203ms", "20ms"].map(keepaliveFor), [200, 200, 40, 10]);
});

reports(
  "a keepalive that is too long for the default deadtime",
  [NO_DEADTIME, ['"200ms"', '"2s"']],
  [
    "4:13: cluster.keepalive: 2s is more than half of the default deadtime of 1s, so one lost " +
    'heartbeat could cause a failover; add deadtime = "10s"',
  ],
);

reports("two nodes without a quorum mode", [
  NO_QUORUM,
  ['[nodes.w]\nwitness = true\nlinks = ["udp://192.0.2.9:6940"]', ""],
], [
  "1:2: cluster.quorum: this key is required with fewer than 3 nodes; add a third node with " +
  'witness = true, or add quorum = "fencing" and a fence method for each of two nodes',
]);

reports("a misspelled key, and suggests the correct one", [["key_file", "keyfile"]], [
  '3:1: cluster.keyfile: unknown key; did you mean "key_file"?',
]);

reports("an unknown key, and lists the valid keys", [["quorum =", "colour = 1\nquorum ="]], [
  "6:1: cluster.colour: unknown key; the valid keys are name, key_file, keepalive, deadtime, " +
  "warntime, initdead, shrink_after, ping, ping_interval, ping_settle, realtime, reset_connections, drain_timeout, alert, " +
  "watchdog, quorum, fence_delay, boot_alone",
]);

reports("an unknown table", [["[groups.web]", "[group.web]"]], [
  "16:10: volumes.data: warning: no group contains this volume, so it is never served; add " +
  '"volume:data" to a group',
  "22:10: volumes.logs: warning: no group contains this volume, so it is never served; add " +
  '"volume:logs" to a group',
  '28:2: group: unknown key; did you mean "groups"?',
]);

reports("values of the wrong type", [["witness = true", 'witness = "yes"'], ['"web"', "7"], [
  '"1s"',
  "true",
]], [
  "2:8: cluster.name: this is an integer; write a string in quotes",
  '5:12: cluster.deadtime: this is a boolean; write a string such as "200ms"',
  "12:8: nodes.w: warning: with only one link, a cable failure cannot be distinguished from a " +
  "node failure; add a link on a second network",
  "13:11: nodes.w.witness: this is a string; write true or false",
]);

reports("invalid and duplicate ping targets", [[
  'quorum = "majority"',
  'ping = ["router", "0.0.0.0", "192.0.2.254", "192.0.2.254"]\nquorum = "majority"',
]], [
  '6:9: cluster.ping[0]: "router" is not an IP address, and host names are not resolved; write ' +
  "the IP address of a router or a switch",
  "6:19: cluster.ping[1]: 0.0.0.0 is the unspecified address; write the address of a single host",
  "6:45: cluster.ping[3]: 192.0.2.254 is already listed in cluster.ping[2]",
]);

reports("a ping_interval or ping_settle that is too short", [[
  'quorum = "majority"',
  'ping_interval = "10ms"\nping_settle = "2s"\nquorum = "majority"',
]], [
  "6:17: cluster.ping_interval: 10ms is too short; the minimum is 200ms",
  "7:15: cluster.ping_settle: 2s is shorter than three ping intervals, so one lost packet " +
  'could move a group; write at least "3s"',
]);

Deno.test("configuration: a group inherits the cluster's ping targets unless it has its own", () => {
  const of = (groupLine: string) =>
    configOf(edited(
      ['quorum = "majority"', 'ping = ["192.0.2.254", "2001:DB8::1"]\nquorum = "majority"'],
      ['prefer = ["a"]', `prefer = ["a"]\n${groupLine}`],
    )).groups[0]?.ping;
  assert.deepEqual(of(""), ["192.0.2.254", "2001:db8::1"]);
  assert.deepEqual(of('ping = ["192.0.2.250"]'), ["192.0.2.250"]);
  assert.deepEqual(of("ping = []"), []);
});

reports("a long drain timeout", [["[cluster]", '[cluster]\ndrain_timeout = "1m"']], [
  '2:17: cluster.drain_timeout: new clients would wait for up to 1m in every switchover; write at most "10s"',
]);
