import assert from "node:assert/strict";
import { configOf, edited, problemsOf, reports } from "./sample.ts";

// Tests the messages for errors in `[volumes]`.

reports("a volume size that is not a multiple of 4096", [['"512MiB"', '"1000KB"']], [
  '23:8: volumes.logs.size: 1000000 bytes is not a multiple of 4096; write "980KiB"',
]);

reports("a size with a misspelled unit", [['"512MiB"', '"512mib"']], [
  '23:8: volumes.logs.size: "mib" is not a unit of size; write MiB',
]);

reports("a volume size of zero", [['"512MiB"', '"0MiB"']], [
  "23:8: volumes.logs.size: the size of a volume cannot be 0; specify a larger size",
]);

reports("a size that is too large to represent", [['"512MiB"', '"9000TiB"']], [
  '23:8: volumes.logs.size: "9000TiB" is too large; the largest size is 8191TiB',
]);

reports("a volume size above the limit of 16 TiB", [['"512MiB"', '"17TiB"']], [
  "23:8: volumes.logs.size: the maximum size of a volume is 16TiB; split the data into several " +
  "volumes",
]);

reports("a size without a unit", [['"512MiB"', "512"]], [
  '23:8: volumes.logs.size: "512" has no unit; write "512GiB" or "512MiB"',
]);

reports("a large size without a unit, and suggests its value in MiB", [[
  'size = "512MiB"',
  'size = "536870912"',
]], [
  '23:8: volumes.logs.size: "536870912" has no unit; for 536870912 bytes, write "512MiB"',
]);

reports("invalid values for the enumerated keys of a volume", [[
  'size = "512MiB"',
  `size = "512MiB"\nprotocol = "D"\nio = "fast"\nafter_power_loss = "maybe"\nal_extents = "some"\nsole_boot = 1`,
]], [
  '24:12: volumes.logs.protocol: "D" is not a valid value; write "A" or "B" or "C"',
  '25:6: volumes.logs.io: "fast" is not a valid value; write "buffered" or "direct"',
  '26:20: volumes.logs.after_power_loss: "maybe" is not a valid value; write "wait" or "go"',
  '27:14: volumes.logs.al_extents: "some" is not "auto" or a number from 67 to 65534',
  "28:13: volumes.logs.sole_boot: this is an integer; write true or false",
]);

reports("an al_extents value out of range", [[
  'size = "512MiB"',
  `size = "512MiB"\nal_extents = 7`,
]], [
  "24:14: volumes.logs.al_extents: 7 is not between 67 and 65534",
]);

reports("a disk_timeout below the minimum", [[
  'size = "512MiB"',
  'size = "512MiB"\ndisk_timeout = "500ms"',
]], ["24:16: volumes.logs.disk_timeout: 500ms is too short; the minimum is 2s"]);

reports("a freeze_limit that is not longer than disk_timeout", [[
  'size = "512MiB"',
  'size = "512MiB"\nfreeze_limit = "20s"',
]], [
  "24:16: volumes.logs.freeze_limit: warning: freeze_limit is not longer than disk_timeout, so " +
  "if a disk hangs, clients get I/O errors before the disk is declared failed; lower " +
  "disk_timeout or raise freeze_limit",
]);

Deno.test("configuration: disk_timeout can be disabled, and its default is omitted", () => {
  const text = edited(['size = "512MiB"', 'size = "512MiB"\ndisk_timeout = "never"']);
  const timeouts = configOf(text).volumes.map(({ diskTimeout }) => diskTimeout);
  assert.ok(timeouts.includes(Infinity));
  assert.ok(
    timeouts.includes(undefined),
    "a default would change the hash that older versions compute",
  );
});

reports("resync settings out of range", [[
  'size = "512MiB"',
  `size = "512MiB"\nresync = { floor_percent = 0, latency_factor = 0, rate_max = "100KiB", stall = "1ms", rat_max = 1 }`,
]], [
  "24:28: volumes.logs.resync.floor_percent: 0 is not between 1 and 100",
  "24:48: volumes.logs.resync.latency_factor: 0 is not between 1 and 100",
  "24:62: volumes.logs.resync.rate_max: 100KiB per second is too slow, because a resync would " +
  'take days; the minimum is "1MiB"',
  "24:80: volumes.logs.resync.stall: 1ms is too short; the minimum is 1s",
  '24:87: volumes.logs.resync.rat_max: unknown key; did you mean "rate_max"?',
]);

reports("an export socket with a relative path", [[
  'size = "512MiB"',
  `size = "512MiB"\nexport = "unix:logs.sock"`,
]], ['24:10: volumes.logs.export: "logs.sock" is not an absolute path; start it with /']);

reports("an export socket whose path is too long", [[
  'size = "512MiB"',
  `size = "512MiB"\nexport = "unix:/xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx"`,
]], [
  "24:10: volumes.logs.export: socket path " +
  "/xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx " +
  "has 108 bytes, but the system allows only 107; choose a shorter path",
]);

reports("a runtime directory that makes the default socket paths too long", [[
  "[cluster]",
  `[paths]\nruntime = "/xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx"\n[cluster]`,
]], [
  "18:10: volumes.data: socket path " +
  "/xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx/data.sock " +
  "has 109 bytes, but the system allows only 107; choose a shorter path",
  "24:10: volumes.logs: socket path " +
  "/xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx/logs.sock " +
  "has 109 bytes, but the system allows only 107; choose a shorter path",
]);

reports("an NBD device that two volumes use", [
  ['size = "20GiB"', 'size = "20GiB"\ndevice = "/dev/nbd0"'],
  ['size = "512MiB"', 'size = "512MiB"\ndevice = "/dev/nbd0"'],
], [
  "25:10: volumes.logs.device: /dev/nbd0 is already used by volumes.data.device (line 18); it " +
  "can be used only once",
]);

reports("a volume device that is not an NBD device", [[
  'size = "512MiB"',
  'size = "512MiB"\ndevice = "/dev/sdd"',
]], [
  '24:10: volumes.logs.device: "/dev/sdd" is not a kernel NBD device; write "auto" or "/dev/nbd0"',
]);

reports("a volume without replicas", [[
  `[volumes.logs.replicas]\na = { disk = "/dev/sdc", address = "192.0.2.1:6942" }\nb = { disk = "/dev/sdc", address = "192.0.2.2:6942" }\n`,
  "",
]], ["22:10: volumes.logs.replicas: this table is missing; add [volumes.logs.replicas]"]);

reports("a volume with three replicas", [[
  `b = { disk = "/dev/sdc", address = "192.0.2.2:6942" }\n`,
  `b = { disk = "/dev/sdc", address = "192.0.2.2:6942" }\nw = { disk = "/dev/sdc", address = "192.0.2.9:6942" }\n`,
]], [
  "24:15: volumes.logs.replicas: 3 replicas are listed, but a volume must have 1 or 2; write " +
  'one line for each: NODE = { disk = "/dev/sdb", address = "192.0.2.1:6941" }',
  "27:1: volumes.logs.replicas.w: w is a witness and cannot hold a replica; specify a data node",
]);

reports(
  "a replica on an unknown node",
  [['b = { disk = "/dev/sdc"', 'node2 = { disk = "/dev/sdc"']],
  ['26:1: volumes.logs.replicas.node2: there is no node "node2"; the nodes are a, b, w'],
);

reports("a disk with a relative path", [['a = { disk = "/dev/sdc"', 'a = { disk = "sdc"']], [
  '25:14: volumes.logs.replicas.a.disk: "sdc" is not an absolute path; start it with /',
]);

reports("a disk that two volumes use", [['a = { disk = "/dev/sdc"', 'a = { disk = "/dev//sdb"']], [
  "25:14: volumes.logs.replicas.a.disk: disk /dev/sdb of a is already used by " +
  "volumes.data.replicas.a.disk (line 19); it can be used only once",
]);

reports("metadata on another volume's disk", [[
  'a = { disk = "/dev/sdc"',
  'a = { meta_disk = "/dev/sdb", disk = "/dev/sdc"',
]], [
  "25:19: volumes.logs.replicas.a.meta_disk: disk /dev/sdb of a is already used by " +
  "volumes.data.replicas.a.disk (line 19); it can be used only once",
]);

reports("a duplicate replication address", [["192.0.2.1:6942", "192.0.2.1:6941"]], [
  "25:36: volumes.logs.replicas.a.address: address 192.0.2.1:6941 is already used by " +
  "volumes.data.replicas.a.address (line 19); it can be used only once",
]);

reports(
  "a duplicate replication address in an array",
  [['"192.0.2.1:6942"', '["192.0.2.1:6942", "192.0.2.2:6941"]']],
  [
    "25:55: volumes.logs.replicas.a.address[1]: address 192.0.2.2:6941 is already used by " +
    "volumes.data.replicas.b.address (line 20); it can be used only once",
  ],
);

reports("an empty list of replication addresses", [['"192.0.2.1:6942"', "[]"]], [
  "25:36: volumes.logs.replicas.a.address: the array of addresses is empty; list at least 1",
]);

reports(
  "a replication address that a heartbeat link uses",
  [["192.0.2.1:6942", "192.0.2.1:6940"]],
  [
    "25:36: volumes.logs.replicas.a.address: address 192.0.2.1:6940 is already used by " +
    "nodes.a.links[0] (line 9); it can be used only once",
  ],
);

reports("replicas with different address families", [["192.0.2.2:6942", "[2001:db8::2]:6942"]], [
  "26:36: volumes.logs.replicas.b.address: this is IPv6, but volumes.logs.replicas.a.address " +
  "is IPv4; both replicas must be on the same network",
]);

reports("a replication address without a port", [["192.0.2.2:6942", "2001:db8::2"]], [
  '26:36: volumes.logs.replicas.b.address: "2001:db8::2" is not HOST:PORT; write [2001:db8::2]:PORT',
]);

Deno.test("a rate means the same with and without /s", () => {
  const withRate = (rate: string) =>
    edited(['size = "512MiB"', `size = "512MiB"\nresync = { rate_max = "${rate}" }`]);
  assert.equal(configOf(withRate("4MiB/s")).volumes[1]!.resync.rateMax, 4 << 20);
  assert.equal(configOf(withRate("4MiB/s")).hash, configOf(withRate("4MiB")).hash);
  assert.match(problemsOf(withRate("4MiB/h")).join(), /"4MiB\/h" is not a rate; write/);
  assert.match(problemsOf(withRate("256KiB/s")).join(), /256KiB per second is too slow/);
});
