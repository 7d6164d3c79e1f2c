/** The table `[gfs2]`, and the conditions for a mount of GFS2 on every node. */
import assert from "node:assert/strict";
import { resetRisk } from "../../src/cli/operate/manual_override.ts";
import { lockNotes } from "../../src/config/groups/cluster_mounts.ts";
import { mountOf } from "../../src/config/groups/mounts.ts";
import { diffLines } from "./diff_lines.ts";
import { configOf, type Edit, edited, problemsOf } from "./sample.ts";

const TABLE = "[gfs2]\nnodes = { a = 1, b = 2 }\n";
const WATCHDOG = 'watchdog = "/dev/watchdog0"\n';
const SELF_FENCE = 'on_stop_failure = "self-fence"\n';
const GROUP = `[groups.files]
everywhere = true
${SELF_FENCE}resources = ["volume:data", { kind = "mount", path = "/srv", type = "gfs2" }]
`;
const SECOND_VOLUME = `[volumes.more]
size = "1GiB"
shared = true
replicas.a = { disk = "/dev/sdx", address = "192.0.2.1:6951" }
replicas.b = { disk = "/dev/sdx", address = "192.0.2.2:6951" }
`;
const text = (...edits: Edit[]) =>
  edited(
    ['"20GiB"', '"20GiB"\nshared = true'],
    ['  "volume:data",\n', ""],
    ['deadtime = "1s"\n', `deadtime = "6s"\n${WATCHDOG}`],
    ["[groups.web]", `${TABLE}${GROUP}[groups.web]`],
    ...edits,
  );
const secondMount = (type: string): Edit[] => [
  ["[gfs2]", `${SECOND_VOLUME}[gfs2]`],
  ['"gfs2" }', `"gfs2" }, "volume:more", { kind = "mount", path = "/more", type = "${type}" }`],
];

Deno.test("GFS2 uses the port of the DLM on the replication network", () => {
  assert.deepEqual(problemsOf(text()), []);
  assert.deepEqual(mountOf(configOf(text()).groups, "data")!.gfs2, {
    port: 21064,
    nodes: [
      { name: "a", number: 1, address: "192.0.2.1" },
      { name: "b", number: 2, address: "192.0.2.2" },
    ],
  });
});

Deno.test("each unsafe or incomplete GFS2 setting is one error", () => {
  const cases: [Edit[], RegExp][] = [
    [[[TABLE, ""]], /add the table \[gfs2\] with nodes = \{ a = 1, b = 2 \}/],
    [[[SELF_FENCE, ""]], /must be reset; add on_stop_failure = "self-fence"/],
    [[[WATCHDOG, ""]], /requires a watchdog/],
    [secondMount("gfs2"), /only one GFS2 mount/],
    [[['"gfs2"', '"gfs2", fsck = "always"']], /cannot be checked/],
    [[['"gfs2"', '"gfs2", options = "noatime,lockproto=lock_nolock"']], /option lockproto/],
    [[["b = 2", "b = 1"]], /GFS2 node number 1 is already used/],
    [[["[gfs2]", '[gfs2]\ndead_after = "60s"']], /unknown key/],
  ];
  for (const [edits, expected] of cases) {
    const problems = problemsOf(text(...edits));
    assert.equal(problems.length, 1, `${edits}: ${problems}`);
    assert.match(problems[0]!, expected);
    assert.doesNotMatch(problems[0]!, /warning/);
  }
});

Deno.test("OCFS2 on another volume has its own settings", () => {
  const table: Edit = ["[groups.web]", "[ocfs2]\nnodes = { a = 1, b = 2 }\n[groups.web]"];
  const { groups } = configOf(text(...secondMount("ocfs2"), table));
  const ports = ["data", "more"].map((volume) => mountOf(groups, volume)!)
    .map(({ gfs2, ocfs2 }) => [gfs2?.port, ocfs2?.port]);
  assert.deepEqual(ports, [[21064, undefined], [undefined, 7777]]);
});

Deno.test("a push remounts GFS2 for new settings, but cannot renumber a node", () => {
  const push = (edit: Edit) => diffLines(configOf(text()), configOf(text(edit)), "a");
  const { refused, groups } = push(["[gfs2]", "[gfs2]\nport = 21065"]);
  assert.deepEqual([refused, groups?.[0]?.restarts], [[], ["mount:/srv"]]);
  assert.match(push(["b = 2", "b = 3"]).refused.join(), /gfs2.nodes was b = 2, becomes b = 3/);
});

Deno.test("a note explains POSIX locks, unless the mount makes them local", () => {
  const notes = (...edits: Edit[]) => lockNotes(configOf(text(...edits)).groups).join();
  assert.match(notes(), /locks on \/srv fail with ENOLCK.*localflocks/);
  assert.equal(notes(['"gfs2"', '"gfs2", options = "noatime,localflocks"']), "");
});

Deno.test("a forced promotion announces the reset of the nodes that have GFS2 mounted", () => {
  const [warning] = resetRisk(configOf(text()).groups, "data", "a");
  assert.match(warning!, /mounted on \/srv WILL BE RESET by the promotion, even a\./);
  assert.deepEqual(resetRisk(configOf(edited()).groups, "data", "a"), []);
});
