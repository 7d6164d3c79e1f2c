/** Tests the way from inventories to problems and to the forecast. */
import assert from "node:assert/strict";
import { obstacles } from "../../../src/admin/update/plan.ts";
import type { Item } from "../../../src/resource/comparison/inventory.ts";
import { differencesOf } from "../../../src/status/comparison/differences.ts";
import { compareVersions } from "../../../src/status/comparison/versions.ts";
import { healthOf } from "../../../src/status/health/health.ts";
import { ProblemAges } from "../../../src/status/health/time_limits.ts";
import type { StatusDocument } from "../../../src/status/types.ts";
import { commands, first, ids } from "../../status/changes.ts";
import { HEALTHY } from "../../status/fixtures.ts";

const file = (value: string, modified = 0, name = "/etc/a/conf"): Item => ({
  kind: "file",
  name,
  value,
  modified,
});
const item = (kind: Item["kind"], value: string): Item => ({ kind, name: "db", value });
const forecast = (document: StatusDocument) => healthOf(document).failover[0]!;

function compared(...all: Item[][]): StatusDocument {
  const found = new Map(all.map((items, at) => [`node${at + 1}`, { roots: ["/etc/a"], items }]));
  const differences = differencesOf(found);
  return {
    ...HEALTHY,
    comparison: [{ group: "web", nodes: [...found.keys()], differences, gaps: [] }],
  };
}

function after(minutes: number, document: StatusDocument) {
  const ages = new ProblemAges();
  ages.health(document, 0, 0);
  return { ...document, health: ages.health(document, minutes * 60_000, 0) };
}

Deno.test("a differing file names the newer node and the command, but no digest", () => {
  const document = compared([file("c0ffee")], [file("decade", 5000)]);
  assert.equal(first(document).summary, "/etc/a/conf is newer on node2 than on node1.");
  assert.equal(commands(document)[0], "node2: bascule config copy /etc/a/conf --to node1");
  assert.equal(forecast(document).doubt, "/etc/a/conf differs on node2");
  assert.equal(after(5, document).health.verdict, "DEGRADED");
  assert.doesNotMatch(JSON.stringify(after(5, document)), /c0ffee|decade/);
});

Deno.test("a difference is one problem, and casts doubt only on the groups that have found it", () => {
  // Breaks when one renewed certificate sends a message for each group that uses it.
  const document = compared([file("a")], [file("b", 5000)]);
  const found = document.comparison![0]!;
  const comparison = [found, { ...found, group: "mail" }, {
    ...found,
    group: "dns",
    differences: [],
  }];
  const groups = comparison.map(({ group }) => ({ ...HEALTHY.groups[0]!, name: group }));
  const { problems, failover } = healthOf({ ...document, groups, comparison });
  assert.equal(problems.length, 1);
  assert.match(problems[0]!.consequence, /web and mail may behave differently/);
  assert.match(JSON.stringify(problems[0]!.remedies), /in \[groups.web\] and \[groups.mail\]/);
  assert.deepEqual(failover.map(({ doubt }) => doubt !== undefined), [true, true, false]);
});

Deno.test("a missing account is reported for each group, with the command that creates it", () => {
  // Breaks when the drill of the second group begins, because only the first has a problem.
  const document = compared([item("user", "UID 1, GID 1")], [item("user", "missing")]);
  const comparison = ["web", "mail"].map((group) => ({ ...document.comparison![0]!, group }));
  const { problems } = healthOf({ ...document, comparison });
  assert.deepEqual(problems.map(({ subject }) => subject.name).sort(), ["mail", "web"]);
  assert.equal(commands(document)[0], "node1: bascule config copy --group web");
});

Deno.test("times, architectures and paths that one node has not searched are no differences", () => {
  const one = [file("a"), file("b", 0, "/etc/b"), item("program", "x86_64 a")];
  assert.equal(ids(compared(one, [file("a", 9), item("program", "aarch64 b")])), "OK");
});

Deno.test("a missing directory causes only a few problems", () => {
  const files = Array.from({ length: 99 }, (_, at) => file("a", 0, `/etc/a/${at}`));
  const { problems } = healthOf(compared(files, []));
  assert.equal(problems.length, 6);
  assert.equal(problems[5]!.summary, "45 further files are missing on node2.");
});

Deno.test("an account with a different id rules out a failover in the forecast", () => {
  const document = compared([item("user", "UID 1, GID 1")], [item("user", "UID 2, GID 1")]);
  assert.equal(ids(document), "DEGRADED account-differs:web:user:db");
  assert.equal(forecast(document).reason, "node2 has different ids for user db");
});

Deno.test("a rolling update stays OK and never waits for the nodes to be equal", () => {
  const [old, next] = [[item("package", "9.1-1"), file("a")], [item("package", "10-1"), file("b")]];
  const midway = compared(next, old);
  assert.equal(after(60, midway).health.verdict, "OK");
  assert.equal(after(240, midway).health.verdict, "DEGRADED");
  assert.deepEqual(obstacles(after(240, midway), null), []);
  assert.match(forecast(compared([next[0]!], [old[0]!])).doubt!, /older version of db/);
  assert.equal(forecast(compared([old[0]!], [next[0]!])).doubt, undefined);
});

Deno.test("a change in the directory of a program may be data, and is not called a version", () => {
  const tree = (value: string, modified = 0): Item => (
    { kind: "program", name: "/opt/app", value: `x86_64 ${value}`, modified, isDirectory: true }
  );
  const written = compared([tree("a", 5000)], [tree("b")]);
  assert.equal(first(written).code, "service-file-differs");
  assert.equal(after(5, written).health.verdict, "DEGRADED");
  assert.match(first(written).consequence, /including data/);
  assert.equal(forecast(written).doubt, "/opt/app differs on node2");
  const absent = compared([tree("a")], [{ kind: "program", name: "/opt/app", value: "missing" }]);
  assert.equal(first(absent).summary, "Software of group web is missing on node2.");
});

Deno.test("versions are ordered as by dpkg", () => {
  const rising = [
    "1.0~rc1-1",
    "1.0-1",
    "1.0-1+deb12u9",
    "1.0-1+deb12u10",
    "1.0a-1",
    "1.0.1",
    "1:0.9",
  ];
  assert.deepEqual(rising.toReversed().sort(compareVersions), rising);
});
