/** The keys `nodes`, `everywhere` and `checks`, and how a push treats them. */
import assert from "node:assert/strict";
import { checksOn } from "../../src/config/constraints/check_results.ts";
import { diffLines } from "./diff_lines.ts";
import { configOf, problemsOf, SAMPLE } from "./sample.ts";

const group = (name: string, keys: string, resource = `"systemd:${name}"`) =>
  `[groups.${name}]\n${keys}\nresources = [${resource}]\n`;
const ALL = "everywhere = true";
const CHECK = '[checks.c]\ncommand = ["/bin/true", "secret"]\n';
const USES = group("g", 'checks = ["c"]');
const diff = (from: string, to: string, node = "a") =>
  diffLines(configOf(SAMPLE + from), configOf(SAMPLE + to), node);

Deno.test("a group with everywhere becomes one instance for each of its nodes", () => {
  const config = configOf(
    SAMPLE + CHECK + group("p", ALL) +
      group("q", `${ALL}\nnodes = ["b"]\nafter = ["p", "web"]\nchecks = ["c"]`) +
      group("r", 'after = ["p"]'),
  );
  assert.deepEqual(
    config.groups.slice(1).map(({ name, candidates, after }) => [name, candidates, after]),
    [
      ["p@a", ["a"], undefined],
      ["p@b", ["b"], undefined],
      ["q@b", ["b"], ["p@b", "web"]],
      ["r", ["a", "b"], ["p@a", "p@b"]],
    ],
  );
  assert.deepEqual(["a", "b", "w"].map((node) => checksOn(config, node).length), [0, 1, 0]);
});

Deno.test("the default values of the placement keys do not change the hash", () => {
  const defaults = 'nodes = ["b", "a"]\neverywhere = false\nchecks = []\n[checks]';
  assert.equal(configOf(SAMPLE + defaults).hash, configOf(SAMPLE).hash);
});

Deno.test("errors in nodes, everywhere and checks are explained", () => {
  const cases: readonly (readonly [string, RegExp])[] = [
    ['nodes = ["a"]', /b stores the group's volumes/],
    [group("g", "nodes = []"), /is empty/],
    [group("g", 'nodes = ["w"]'), /witness/],
    [group("g", 'nodes = ["a", "a"]'), /already listed/],
    [group("g", 'nodes = ["a"]\nprefer = ["b"]'), /b is not listed in nodes/],
    [
      group("g", 'nodes = ["a"]') + group("h", 'nodes = ["b"]\ntogether_with = ["g"]'),
      /never all run/,
    ],
    [ALL, /prefer.*never moves[^]*volume:data must not be active[^]*ip:192.0.2.3.24 must not/],
    [
      group("g", ALL, '{ kind = "mount", path = "/mnt", device = "/dev/sdx" }'),
      /mount:.mnt must not/,
    ],
    [`never_with = ["g"]\n${group("g", ALL)}`, /g has everywhere = true/],
    [CHECK + group("g", `${ALL}\nchecks = [{ name = "c", weight = 1 }]`), /remove the weight/],
    [USES, /there is no check "c"/],
    [CHECK, /warning: .*never runs/],
    [CHECK + group("g", 'checks = ["c", "c"]'), /listed twice/],
    [CHECK + group("g", 'checks = [{ name = "c", weight = -2 }]'), /not between 0 and 1000/],
    [`${USES}[checks.c]`, /add command = .*, or interface/],
    [`${USES}[checks.c]\ncommand = ["true"]`, /not an absolute path/],
    [`${USES}${CHECK}interface = "eth0"`, /does not apply to a check of an interface/],
    [`${USES}[checks.c]\ninstance = "web"`, /no group "web" with everywhere/],
    [`${USES}${ALL}\n[checks.c]\ninstance = "g"`, /would wait for itself/],
    [`${USES}${CHECK}weight = 2`, /each group sets its own weight/],
    [`${USES}[checks.c]\ninterface = { a = "eth0" }`, /no interface on b/],
  ];
  for (const [text, expected] of cases) {
    assert.match(problemsOf(SAMPLE + text).join("\n"), expected);
  }
});

Deno.test("a push applies checks immediately, and does not show their arguments", () => {
  assert.deepEqual(diff(group("g", ""), CHECK + USES).restart, []);
  assert.deepEqual(diff(USES + CHECK, `${USES}${CHECK.replace("secret", "x")}interval = "1s"`), {
    live: [
      'checks.c.interval was "2s", becomes "1s"',
      'checks.c.command differs in a hidden value: ["/bin/true","…"]',
    ],
    restart: [],
    refused: [],
  });
});

Deno.test("a push that takes a group from a node names that node", () => {
  const [plain, onA] = [group("g", ""), 'nodes = ["a"]'];
  const { restart, groups } = diff(plain, group("g", onA), "b");
  assert.deepEqual([restart, groups![0]!.leaves], [[], ["b"]]);
  assert.deepEqual(diff(plain, group("g", ALL)).restart, []);
  assert.deepEqual(diff(group("g", `${ALL}\n${onA}`), group("g", ALL), "b").live, [
    "groups.g@b is new",
  ]);
  const both = group("g", "", '"systemd:g", "systemd:h"');
  assert.match(
    diff(both, plain + group("h", ALL)).refused[0]!,
    /moves from groups.g to groups.h@a/,
  );
});

Deno.test("groups that require each other's instances are refused", () => {
  const needing = (name: string, use: string) =>
    `${group(name, `${ALL}\nchecks = [${use}]`)}[checks.${name}]\ninstance = "${name}"\n`;
  const ring = (last: string) =>
    problemsOf(SAMPLE + needing("p", '"q"') + needing("q", '"r"') + needing("r", last));
  assert.match(ring('"p"').join("\n"), /would wait for each other/);
  assert.deepEqual(ring('{ name = "p", weight = 0 }'), []);
});

Deno.test("a check can have a command for each node", () => {
  const check = (table: string) => `${USES}[checks.c]\ncommand = { ${table} }\n`;
  const both = check('a = ["/p", "secret-a"], b = ["/p", "secret-b"]');
  for (const node of ["a", "b"]) {
    const single = `${USES}[checks.c]\ncommand = ["/p", "secret-${node}"]`;
    assert.deepEqual(checksOn(configOf(SAMPLE + both), node), configOf(SAMPLE + single).checks);
  }
  const problems = (table: string) => problemsOf(SAMPLE + check(table)).join();
  assert.match(problems('a = ["/p"]'), /check c has no command on b/);
  assert.match(problems('a = ["/p"], b = ["p"]'), /command\.b: .*not an absolute path/);
  assert.match(problems('a = ["/p"], b = ["/p"], w = ["/p"]'), /witness/);
  // Breaks when a push logs the arguments, which may contain a password.
  for (const other of [USES + CHECK, both.replace("secret-b", "secret-c")]) {
    assert.match(diff(other, both).live.join(), /^(?!.*secret)checks\.c\.command/);
  }
});
