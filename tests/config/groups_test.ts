import assert from "node:assert/strict";
import { configOf, edited, problemsOf, reports, SAMPLE, withIdleVolumes } from "./sample.ts";

// Tests the messages for errors in `[groups]`.

reports("a volume that is in no group", [[`  "volume:logs",\n`, ""]], [
  "22:10: volumes.logs: warning: no group contains this volume, so it is never served; add " +
  '"volume:logs" to a group',
]);

reports("a volume that is in two groups", [[
  "[groups.web]",
  `[groups.other]\nresources = ["volume:logs"]\n[groups.web]`,
]], [
  "34:3: groups.web.resources[1]: volume logs is already used by groups.other.resources[0] " +
  "(line 29); it can be used only once",
]);

reports("a group whose volumes have no common node", [[
  `b = { disk = "/dev/sdb", address = "192.0.2.2:6941" }\n`,
  "",
], [`a = { disk = "/dev/sdc", address = "192.0.2.1:6942" }\n`, ""]], [
  "28:13: groups.web.resources: no node has a replica of all of data, logs; put replicas of " +
  "these volumes on the same node, or split the group",
]);

reports("an unknown volume in a group", [["volume:logs", "volume:log"]], [
  "22:10: volumes.logs: warning: no group contains this volume, so it is never served; add " +
  '"volume:logs" to a group',
  '32:3: groups.web.resources[1]: there is no volume "log"; did you mean "logs"?',
]);

reports("an unknown node in prefer", [['["a"]', '["node1"]']], [
  '29:11: groups.web.prefer[0]: there is no node "node1"; the nodes are a, b, w',
]);

reports("a witness in prefer", [['["a"]', '["w"]']], [
  "29:11: groups.web.prefer[0]: w is a witness and cannot run a group; specify a data node",
]);

reports("a duplicate node in prefer", [['["a"]', '["a", "b", "a"]']], [
  "29:21: groups.web.prefer[2]: a is already listed in groups.web.prefer[0]; remove one",
]);

reports("a preferred node without a replica", [[
  `b = { disk = "/dev/sdb", address = "192.0.2.2:6941" }\n`,
  "",
], ['["a"]', '["b"]']], [
  "28:11: groups.web.prefer[0]: b does not have a replica of every volume of the group; the " +
  "nodes that can run the group are a",
]);

reports("an invalid failback value", [["resources = [", `failback = "tonight"\nresources = [`]], [
  '30:12: groups.web.failback: "tonight" is not a valid value; write "never", "now" or a ' +
  'duration such as "10m"',
]);

reports("a failure_timeout of zero", [["resources = [", `failure_timeout = "0s"\nresources = [`]], [
  '30:19: groups.web.failure_timeout: "0s" is not a valid value; write "never" or a duration ' +
  'such as "10m"',
]);

Deno.test("configuration: failback and failure_timeout accept durations and keywords", () => {
  const of = (lines: string) =>
    configOf(edited(["resources = [", `${lines}\nresources = [`])).groups[0];
  assert.deepEqual(of('failback = "90s"')?.failback, { after: 90_000 });
  assert.deepEqual(of('failback = "now"')?.failback, "now");
  assert.equal(of('failure_timeout = "1h"')?.failureTimeout, 3_600_000);
  assert.equal(of('failure_timeout = "never"')?.failureTimeout, Infinity);
});

reports(
  "a group without resources",
  [[`  "volume:data",\n  "volume:logs",\n  "ip:192.0.2.3/24",\n`, ""]],
  [
    "16:10: volumes.data: warning: no group contains this volume, so it is never served; add " +
    '"volume:data" to a group',
    "22:10: volumes.logs: warning: no group contains this volume, so it is never served; add " +
    '"volume:logs" to a group',
    "30:13: groups.web.resources: the array of resources is empty; list at least 1",
  ],
);

Deno.test("configuration: more groups than fit into a heartbeat are rejected", () => {
  const groups = Array.from(
    { length: 200 },
    (_, i) => `[groups.g${i}]\nresources = ["ip:192.0.2.${i + 20}/24"]`,
  );
  const [problem] = problemsOf(`${SAMPLE}\n${groups.join("\n")}\n`);
  assert.match(
    problem ?? "",
    /has 201 groups, but the limit is 200/,
  );
  assert.deepEqual(problemsOf(`${SAMPLE}\n${groups.slice(1).join("\n")}\n`), []);
  const long = groups.slice(1).join("\n").replaceAll("groups.g", `groups.${"g".repeat(60)}`);
  assert.match(problemsOf(`${SAMPLE}\n${long}\n`)[0]!, /these names do not fit into a heartbeat/);
});

Deno.test("configuration: too many volumes without groups are reported, but can be loaded", () => {
  // Breaks when an agent no longer starts with a file that release 0.6.0 has run.
  assert.match(
    problemsOf(withIdleVolumes(201))[0]!,
    /warning: .* 201 volumes, but the limit is 200/,
  );
  assert.equal(configOf(withIdleVolumes(201)).volumes.length, 201);
  assert.doesNotMatch(problemsOf(withIdleVolumes(200)).join(), /limit/);
});
