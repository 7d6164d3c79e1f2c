/** The meaning of Pacemaker's constraints, operations and attributes is preserved or reported. */

import assert from "node:assert/strict";
import { cib, DRBD, errorsOf, imported, importedWith, sample, topOf, unit } from "./importing.ts";

/** Imports statements of the crm shell for the nodes a and b. */
const crm = (text: string, ...others: string[]) =>
  imported(`node 1: a\nnode 2: b\n${text}\n`, ...others);
const units = (...ids: string[]) => ids.map((id) => `primitive ${id} systemd:${id}\n`).join("");
const orderOf = (text: string) => [...text.matchAll(/^ {2}"systemd:(\w+)"/gm)].map(([, id]) => id);

// cib.xml, crm.txt and pcs-0.11.txt are the output of crmsh 4.4 and pcs 0.11.5 for one CIB.
Deno.test("import: XML, crm and all layouts of pcs give the same configuration", () => {
  const drbd = DRBD.replace("on a", "on node1").replace("on b", "on node2");
  const names = ["cib.xml", "crm.txt", "pcs-0.9.txt", "pcs-0.11.txt", "pcs-0.12.txt"];
  const [xml, ...others] = sample("shells", ...names).map(({ text }) => {
    const result = importedWith({ survivor: true, sizes: ["1GiB"] }, text, drbd);
    assert.deepEqual(errorsOf(result), []);
    // The shells list the resources in different orders.
    return result.replace(/^#.*\n/gm, "").split("\n\n").map((table) => table.trim()).sort();
  });
  for (const [index, other] of others.entries()) assert.deepEqual(other, xml, names[index + 1]);
  const text = xml!.join("\n");
  assert.match(
    text,
    /\[groups\.web\]\nprefer = \["node2"\]\nfailback = "now"\nfailure_timeout = "10m"/,
  );
  assert.match(text, /"volume:r0",\n.*"\/srv".*\n.*"192.0.2.3\/24".*\n.*"db".*\n.*"app"/);
  assert.match(
    text,
    /pgdata = "\/srv\/pg data" \}, check_level = 10, start_timeout = "2m", .*restarts = 0/,
  );
  assert.match(text, /\[groups\.mail\]\nfailback = "never"\nnever_with = \["report"\]/);
  assert.match(
    text,
    /\[groups\.report\]\nnodes = \["node1"\]\nfailback = "never"\nafter = \["web"\]/,
  );
});

Deno.test("import: a stop order is the reverse of the start order", () => {
  const ordered = (order: string) =>
    crm(`${units("x", "y", "z")}colocation c inf: x y z\n${order}`);
  assert.deepEqual(orderOf(ordered("order o inf: x:stop y:stop")), ["y", "x", "z"]);
  assert.deepEqual(orderOf(ordered("order o inf: x:stop y")), ["y", "x", "z"]);
  assert.deepEqual(orderOf(ordered("order o inf: x:stop y:stop z:stop")), ["z", "y", "x"]);
  assert.deepEqual(orderOf(ordered("order o inf: ( z y ) x")), ["z", "y", "x"]);
  assert.match(topOf(ordered("order o inf: x:stop y:start")), /"rsc_order o": only start orders/);
  assert.match(
    topOf(ordered("order o inf: x y\norder p inf: y z\norder q inf: z x")),
    /"rsc_order o"; .*"rsc_order p"; .*"rsc_order q": the ordering constraints form a cycle/,
  );
});

Deno.test("import: an order can put a resource between the members of a group", () => {
  const text = crm(`${units("x", "y", "z")}group g x y\ncolocation c inf: z g\norder o inf: x z y`);
  assert.deepEqual(orderOf(text), ["x", "z", "y"]);
});

Deno.test("import: Heartbeat 2 names the resources of a constraint from and to", () => {
  const constraints = `<rsc_colocation id="c" from="x" to="y" score="INFINITY"/>
    <rsc_order id="o" from="x" type="after" to="y"/>`;
  assert.deepEqual(orderOf(imported(cib(unit("x") + unit("y"), constraints))), ["y", "x"]);
});

Deno.test("import: the most frequent monitor becomes the health check", () => {
  const text = crm(
    "primitive x systemd:x op monitor interval=0 timeout=5 op monitor interval=15s " +
      "op monitor interval=2h OCF_CHECK_LEVEL=10 op monitor interval=1s enabled=false",
  );
  assert.match(text, /unit = "x", monitor_interval = "15s", monitor_timeout = "20s" \}/);
  assert.match(topOf(text), /of x: .* this deep monitor every 2h is left out/);
});

Deno.test("import: an address keeps its timeouts, and old parameter names their meaning", () => {
  const text = crm(`primitive v IPaddr params ip=10.0.0.3 netmask=255.255.255.224 \\
    op monitor interval=1s timeout=90s\nprimitive db mysql params target_role=Stopped`);
  assert.match(text, /"10.0.0.3\/27", monitor_interval = "1s", monitor_timeout = "90s"/);
  assert.match(text, /agent = "heartbeat:mysql", name = "db" \}/);
  assert.match(topOf(text), /db was stopped/);
});

Deno.test("import: each difference in behaviour is listed at the top", () => {
  const drbd = "primitive d ocf:linbit:drbd params drbd_resource=r0\n";
  const cases: [string, RegExp][] = [
    [
      `${units("s", "x")}clone all s meta globally-unique=true\norder o inf: all x`,
      /left out all: all started before x/,
    ],
    [`${drbd}clone both d meta promotable=true promoted-max=2`, /one node is Primary/],
    [`${units("x")}location l x rule -inf: not_defined pingd`, /no ping targets; list them/],
    [`${units("x")}location l x rule 5: site eq north`, /"rsc_location l": only rules that/],
    [`${units("x")}location l x rule 5: date lt 2030`, /"rsc_location l": only rules that/],
    [`${units("x", "y")}colocation c 100: x y`, /optional colocation is not supported/],
    ["property fencing-enabled=true", /"fencing-enabled=true": .*unless the nodes share a disk/],
    ["property symmetric-cluster=false", /every data node can run every group/],
    [`${units("x", "y")}rsc_defaults target-role=Stopped`, /x, y were stopped/],
    [units("x"), /Pacemaker did not monitor x/],
    ["primitive x Dummy params rule #uname eq a state=/a", /depend on a rule .*: state/],
    ['primitive x mysql params test_passwd="******"', /the output hides this password/],
    ["primitive x upstart:x", /class upstart are not supported/],
  ];
  for (const [text, lost] of cases) assert.match(topOf(crm(text, DRBD)), lost);
});

Deno.test("import: a bundle becomes a container", () => {
  const bundle = (replicas: number) =>
    imported(cib(`<bundle id="web"><podman image="shop:1" replicas="${replicas}"/></bundle>`));
  assert.match(bundle(1), /\{ kind = "container", name = "web", engine = "podman" \}/);
  assert.match(topOf(bundle(1)), /run "podman create --name web shop:1" on each node/);
  assert.match(topOf(bundle(3)), /"bundle web": .* "container:NAME"/);
});

Deno.test("import: corosync's nodes without names are matched by their IDs", () => {
  const node = (id: number) => `  node {\n    ring0_addr: fd00::${id}\n    nodeid:${id}\n  }\n`;
  const text = crm(units("x"), `nodelist {\n${node(2)}${node(1)}}\n`);
  assert.match(text, /\[nodes\.a\]\nlinks = \["udp:\/\/\[fd00::1\]:6940"\]\n\n\[nodes\.b\]/);
  assert.doesNotMatch(text, /placeholder/);
});

Deno.test("import: durations can be in ISO 8601, and comments in XML can look like crm", () => {
  const monitor = (interval: string) =>
    imported(cib(unit(
      "x",
      `<!--\nprimitive x isn't\n--><operations>
      <op name="monitor" interval="${interval}"/></operations>`,
    )));
  assert.match(monitor("P10S"), /monitor_interval = "10s"/);
  assert.match(monitor("PT1H30M"), /monitor_interval = "90m"/);
  assert.throws(() => monitor("P1M"), /0:5: interval must be a duration/);
});

Deno.test("import: crm prints some elements as XML, and pcs lists some twice", () => {
  const text = crm(`\x1b[33mWARNING\x1b[0m: odd\nxml <primitive id="x" class="systemd" \\
    type="x"> \\\n<odd/></primitive>\n${units("y")}group g y x`);
  assert.deepEqual(orderOf(text), ["y", "x"]);
  assert.match(topOf(text), /0:6, "odd" of x/);
  const device = " Resource: power (class=stonith type=fence_apc)\n";
  const twice = `Cluster Name: a\nResources:\n Clone: c\n ${device}Stonith Devices:\n${device}`;
  assert.match(topOf(imported(twice)), /"primitive power": it belongs to no data node/);
});

Deno.test("the DNS name of a quorum device or of a given witness becomes its link", () => {
  const { text } = sample("pacemaker", "corosync.conf")[0]!;
  const witness = { name: "w", addresses: ["vote.example.org"] };
  const named = text.replace("10.1.1.40", "vote.example.org");
  for (const result of [imported(named), importedWith({ witness }, text)]) {
    assert.ok(result.includes('links = ["udp://vote.example.org:6940"]'), result);
    assert.deepEqual(errorsOf(result), []);
  }
});
