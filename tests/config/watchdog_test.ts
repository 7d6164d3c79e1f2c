import assert from "node:assert/strict";
import { configOf, type Edit, edited, problemsOf, reports } from "./sample.ts";

// The sample has a keepalive of 200ms and a deadtime of 1s.

const cluster = (lines: string): Edit => ["[nodes.a]", `[cluster.watchdog]\n${lines}\n[nodes.a]`];
const PLAIN: Edit = ['deadtime = "1s"', 'deadtime = "6s"\nwatchdog = "/dev/watchdog0"'];

reports("a watchdog that is neither a path nor a table", [[
  'deadtime = "1s"',
  'deadtime = "1s"\nwatchdog = true',
]], [
  '6:12: cluster.watchdog: write a device path such as "/dev/watchdog0", or a table',
]);

reports("a watchdog without its device", [cluster("required = true")], [
  '8:10: cluster.watchdog.device: this key is missing; add device = "/dev/watchdog0"',
]);

const DEVICE = 'device = "/dev/watchdog0"\n';

reports("a watchdog timeout that is not a whole number of seconds", [
  ['deadtime = "1s"', 'deadtime = "10s"'],
  cluster(`${DEVICE}timeout = "2500ms"`),
], [
  "10:11: cluster.watchdog.timeout: 2500ms is not a whole number of seconds, which a watchdog " +
  'requires; write "3s"',
]);

reports("a watchdog timeout shorter than the keepalive", [
  ['"200ms"', '"4s"'],
  ['deadtime = "1s"', 'deadtime = "10s"'],
  cluster(`${DEVICE}timeout = "2s"`),
], [
  "10:11: cluster.watchdog.timeout: 2s is shorter than the keepalive, so healthy nodes would " +
  'be reset; write at least "4s"',
]);

reports("a watchdog that resets the node only after the failover", [[
  'deadtime = "1s"',
  'deadtime = "1s"\nwatchdog = "/dev/watchdog0"',
]], [
  "6:12: cluster.watchdog: warning: a node whose agent has died is reset after 5s, up to " +
  "4200ms after the failover, so its services may run on two nodes for that long; to reset " +
  'the node before the failover, use a deadtime of "5200ms"',
]);

reports("a late watchdog reset, and suggests a shorter timeout", [
  ['deadtime = "1s"', 'deadtime = "4s"'],
  cluster(`${DEVICE}timeout = "10s"`),
], [
  "10:11: cluster.watchdog.timeout: warning: a node whose agent has died is reset after 10s, " +
  "up to 6200ms after the failover, so its services may run on two nodes for that long; to " +
  'reset the node before the failover, use a timeout of "3s" or a deadtime of "10200ms"',
]);

reports("a self-fence without a watchdog", [[
  "resources = [",
  'on_stop_failure = "self-fence"\nresources = [',
]], [
  "30:19: groups.web.on_stop_failure: self-fencing requires a watchdog to reset the node; add " +
  'watchdog = "/dev/watchdog0" to [cluster]',
]);

Deno.test("configuration: the default watchdog timeout follows deadtime, but is at least 5 s", () => {
  const of = (...edits: Edit[]) => configOf(edited(...edits)).cluster.watchdog;
  assert.equal(of(), undefined);
  assert.deepEqual(of(PLAIN), { device: "/dev/watchdog0", timeout: 5000, required: false });
  const slow: Edit = ['deadtime = "1s"', 'deadtime = "30s"'];
  assert.equal(of(slow, cluster(DEVICE))?.timeout, 29_000);
  const written = `${DEVICE}timeout = "3s"\nrequired = true`;
  assert.deepEqual(of(slow, cluster(written)), {
    device: "/dev/watchdog0",
    timeout: 3000,
    required: true,
  });
});

Deno.test("configuration: a late watchdog reset causes no warning in fencing mode", () => {
  const text = edited(
    ['"majority"', '"fencing"\nwatchdog = "/dev/watchdog0"'],
    [`[nodes.w]\nwitness = true\nlinks = ["udp://192.0.2.9:6940"]\n`, ""],
    ["[nodes.a]", '[nodes.a]\nfence = { command = ["/sbin/off", "a"] }'],
    ["[nodes.b]", '[nodes.b]\nfence = { command = ["/sbin/off", "b"] }'],
  );
  assert.deepEqual(problemsOf(text), []);
});

Deno.test("configuration: the default value of on_stop_failure does not change the hash", () => {
  // Breaks when different versions compute different hashes for the same file.
  const lines = (value: string): Edit => [
    "resources = [",
    `on_stop_failure = "${value}"\nresources = [`,
  ];
  const [group] = configOf(edited(PLAIN, lines("self-fence"))).groups;
  assert.equal(group?.onStopFailure, "self-fence");
  assert.equal(configOf(edited(PLAIN, lines("block"))).hash, configOf(edited(PLAIN)).hash);
});
