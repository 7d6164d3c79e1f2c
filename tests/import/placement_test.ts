/** The import of tracked scripts and interfaces, clones and bans. */
import assert from "node:assert/strict";
import { configOf } from "../config/sample.ts";
import { DRBD, importedWith, REPORTED_STATEMENT, topOf } from "./importing.ts";

/** Imports files into a valid configuration. */
function convert(...texts: string[]) {
  const servers = ["a", "b"].map((name, index) => ({ name, addresses: [`10.0.0.${index + 1}`] }));
  const sizes = texts.includes(DRBD) ? ["1GiB"] : [];
  const text = importedWith(
    { servers, survivor: true, sizes },
    ...texts.map((each) => each === DRBD ? each : each.replaceAll("; ", "\n")),
  );
  return { ...configOf(text), text, top: topOf(text) };
}

/** Node a has this priority, and b has 100. `NODE` in `lines` stands for the name of each. */
function keepalived(priority: number, lines: string, script = "", rest = "") {
  return convert(
    ...["a", "b"].map((node) =>
      `global_defs {; router_id ${node}; }; vrrp_script c {; script /c; ${script}; }; ${rest}
    vrrp_instance V {; interface eth0; priority ${node === "a" ? priority : 100}
    virtual_ipaddress {; 10.0.0.5/24; }; ${lines.replaceAll("NODE", node)}; }; `
    ),
  );
}

const TRACK = "track_script {; c; }";

Deno.test("import: a weight is kept only if it could outweigh the priorities", () => {
  const sync = (line: string) => `vrrp_sync_group G {; group {; V; }; ${line}; }`;
  const cases = [
    [keepalived(101, TRACK), undefined, null],
    [keepalived(101, TRACK, "weight 2"), 2, null],
    [keepalived(110, "track_script {; c weight -20; }", "weight 2"), 20, null],
    [keepalived(110, TRACK, "weight -10"), 0, /does not exceed the difference/],
    [keepalived(255, TRACK, "weight -200"), 0, /does not exceed the difference/],
    [keepalived(101, `${TRACK}; nopreempt`, "weight 2"), 0, /because of nopreempt/],
    [keepalived(101, `${TRACK}; preempt_delay 9`, "weight 2"), 2, /also observed/],
    [keepalived(103, `${TRACK}; track_interface {; eth1 weight 2; }`, "weight 2"), 2, /up to 3/],
    [keepalived(101, TRACK, "weight 2", sync("")), 0, /in a sync group/],
    [keepalived(101, TRACK, "weight 2", sync("sync_group_tracking_weight")), 2, null],
  ] as const;
  for (const [{ groups, top }, weight, report] of cases) {
    assert.equal(groups[0]!.checks!.find(({ name }) => name === "c")!.weight, weight, top);
    if (report === null) assert.doesNotMatch(top, REPORTED_STATEMENT);
    else assert.match(top, report);
  }
  assert.throws(() => keepalived(101, TRACK, "weight much"), /0:6: weight must be/);
});

Deno.test("import: a reversed script is inverted, and its rise and fall are exchanged", () => {
  assert.match(keepalived(101, TRACK, "weight 0 reverse; fall 3").text, /rise = 3, invert = true/);
  assert.doesNotMatch(
    keepalived(101, "track_script {; c weight 2 noreverse; }", "weight 2 reverse").text,
    /invert/,
  );
});

Deno.test("import: the interface of an instance is tracked, and names can differ by node", () => {
  const { text, top } = keepalived(101, "track_interface {; eth0; wanNODE; }");
  assert.match(
    text,
    /wana = \{ interface = \{ a = "wana", b = "wanb" \} \}[^]*checks = \["eth0", "wana"\]/,
  );
  assert.doesNotMatch(top, REPORTED_STATEMENT);
  const vmac = "virtual_router_id 5; use_vmac; virtual_ipaddress {; 10.0.0.6/24 dev vrrp.5; }";
  assert.deepEqual(keepalived(101, vmac).groups[0]!.checks, [{ name: "eth0" }]);
  assert.equal(keepalived(101, "dont_track_primary").checks, undefined);
  assert.equal(keepalived(101, "dont_track_primary").groups[0]!.onNetworkLoss, "ignore");
});

const crm = (lines: string, ...more: string[]) =>
  convert(
    `node 1: a; node 2: b; primitive s systemd:s; primitive x systemd:x; ${lines}; `,
    ...more,
  );
const placesOf = (lines: string) =>
  crm(lines).groups.map(({ name, candidates }) => `${name}=${candidates}`).sort().join(" ");

Deno.test("import: clones run everywhere, and bans restrict the nodes", () => {
  assert.equal(placesOf("clone c s; location l c 50: a"), "c@a=a c@b=b x=a,b");
  assert.equal(placesOf("clone c s meta clone-max=1"), "c=a,b x=a,b");
  assert.equal(placesOf("clone c s; location l c -inf: b; colocation k inf: x c"), "c@a=a x=a");
  assert.match(placesOf("clone c s; colocation k inf: c x"), /^\w=a,b$/);
  assert.equal(
    placesOf("location l s 0: a; location m x 5: b; property symmetric-cluster=false"),
    "s=a x=b",
  );
  assert.match(crm("location l x -inf: a; location m x -inf: b").top, /x was not allowed on any/);
  const volume =
    "primitive d ocf:linbit:drbd params drbd_resource=r0; ms m d; location l m -inf: b";
  assert.match(crm(volume, DRBD).top, /m can now also run on b/);
});

Deno.test("import: a colocation with a clone becomes a check of its instance", () => {
  const { text } = crm("clone c s; colocation k inf: x c; order o inf: c x");
  assert.match(text, /c = \{ instance = "c" \}[^]*checks = \["c"\]\nafter = \["c"\]/);
  assert.match(crm("clone c s; colocation k inf: x c; order o inf: x c").top, /c now starts first/);
  assert.match(crm("clone c s; colocation k -inf: x c").top, /no longer applies to the clone/);
});

Deno.test("import: a cloned group can contain the ping resource", () => {
  const { cluster, groups } = crm(
    "primitive p ocf:pacemaker:ping params host_list=10.0.0.9 dampen=5s; group g p s; clone c g; location l x rule pingd: defined pingd",
  );
  assert.equal(cluster.pingSettle, 5000);
  assert.deepEqual(groups.map(({ name, ping }) => `${name} ${ping}`).sort(), [
    "c@a ",
    "c@b ",
    "x 10.0.0.9",
  ]);
});
