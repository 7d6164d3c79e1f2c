/** The meaning of DRBD's and Heartbeat's settings is preserved or reported. */

import assert from "node:assert/strict";
import { DRBD, errorsOf, imported, importedWith, topOf } from "./importing.ts";

const withMore = (more: string) => DRBD.replace(/\}$/, `${more} }`);
const THIRD = "on c { address 10.0.0.3:7789; }";
const linksOf = (text: string) =>
  [...text.matchAll(/^links = \[(.*)\]/gm)].map(([, links]) =>
    links!.replace(/udp:..|:6940|"/g, "")
  );

Deno.test("import: the options of the connection between the two kept replicas apply", () => {
  const connection = (x: string, y: string, protocol: string) =>
    `connection { host ${x}; host ${y}; net { protocol ${protocol}; } }`;
  const text = imported(
    withMore(
      THIRD + connection("a", "b", "C") + connection("a", "c", "A") + connection("b", "c", "A"),
    ),
  );
  assert.match(text, /^protocol = "C"$/m);
  assert.match(topOf(text), /the replica of r0 on c is left out/);
  assert.deepEqual(linksOf(text), ["10.0.0.1", "10.0.0.2", "10.0.0.3"]);
});

Deno.test("import: a node is a witness only if it has no disk in any resource", () => {
  const first = withMore(THIRD.replace("}", "disk none; }"));
  assert.match(
    imported(first),
    /\[nodes\.c\]\nwitness = true\nlinks = \["udp:\/\/10\.0\.0\.3:6940"\]/,
  );
  const second = withMore(THIRD).replace(/r0|drbd0/g, "$&1").replace("on a {", "on a { disk none;");
  const text = importedWith({ sizes: ["r0=1GiB", "r01=1GiB"] }, first, second);
  assert.doesNotMatch(text, /^witness = true/m);
  assert.deepEqual(errorsOf(text), []);
});

Deno.test("import: DRBD's options are translated, or listed with their consequence", () => {
  const text = imported(withMore(`disk { on-io-error call-local-io-error; disk-flushes no;
    size 2097152; } net { transport rdma; tls yes; new-option 1; }`));
  assert.match(text, /^size = "1GiB"\n.*\nencrypt = true$/m);
  for (const lost of ["on-io-error", "disk-flushes no", "transport rdma", "new-option 1"]) {
    assert.ok(topOf(text).includes(`"${lost}`), lost);
  }
  const nat = `connection { host a address 10.0.0.1:7789 via outside-address 192.0.2.1:7789;
    host b port 7790; }`;
  assert.match(topOf(imported(withMore(nat))), /the nodes are behind NAT/);
  assert.match(imported(withMore(nat)), /address = "10\.0\.0\.2:7790"/);
});

Deno.test("import: changes are discarded after a split brain only where DRBD did that", () => {
  const policy = (more: string) =>
    imported(withMore(`net { after-sb-0pri discard-least-changes; ${more} }`));
  assert.doesNotMatch(policy(""), /^after_split_brain/m);
  assert.match(topOf(policy("")), /"after-sb-0pri discard-least-changes"/);
  assert.match(policy("after-sb-1pri consensus;"), /^after_split_brain = "discard-least-changes"/m);
});

Deno.test("import: floating hosts get their names from the options", () => {
  const floating = DRBD.replace(/on \w \{ address ([^;]*); \}/g, "floating $1;");
  assert.match(topOf(imported(floating)), /node1 is a placeholder/);
  const servers = [{ name: "y", addresses: ["10.0.0.2"] }, { name: "x", addresses: [] }];
  const text = importedWith({ servers, survivor: true, sizes: ["1GiB"] }, floating);
  assert.match(text, /^x = .*"10\.0\.0\.1:7789" \}\ny = .*"10\.0\.0\.2:7789"/m);
  assert.deepEqual(errorsOf(text), []);
});

Deno.test("import: links come from any addresses that the files have", () => {
  assert.deepEqual(linksOf(imported("node a b\nucast eth0 10.0.0.2\n", DRBD)), [
    "10.0.0.1",
    "10.0.0.2",
  ]);
  const witness = { name: "w", addresses: ["10.0.0.9"] };
  assert.deepEqual(
    linksOf(importedWith({ witness }, "node a b\nucast e 192.0.2.1\nucast e 192.0.2.2\n", DRBD)),
    ["10.0.0.1, 192.0.2.1", "10.0.0.2, 192.0.2.2", "10.0.0.9"],
  );
});

Deno.test("import: a node that ha.cf does not have is reported and not invented", () => {
  const text = imported("node a b\n", "c 10.0.0.3/24 shop\n");
  assert.match(topOf(text), /"c": ha\.cf has no such node, only a, b/);
  assert.match(topOf(text), /add a witness/);
  assert.doesNotMatch(text, /\[nodes\.c\]/);
  assert.match(topOf(imported("node x y\n", DRBD)), /a is not a node of the old cluster manager/);
  assert.deepEqual(linksOf(imported("node a.example.org b.example.org\n", DRBD)).length, 2);
});

Deno.test("import: a malformed address in haresources is reported and not guessed at", () => {
  const text = imported("a IPaddr::10.0.0.3//25/eth0 10.0.0.4/eth1 shop\n");
  assert.match(topOf(text), /"IPaddr::10\.0\.0\.3\/\/25\/eth0": the address is malformed/);
  assert.match(text, /\[\n {2}\{ kind = "ip", address = "10\.0\.0\.4\/24", interface = "eth1" \}/);
});

Deno.test("import: a host name can contain an underscore", () => {
  const servers = [1, 2].map((n) => ({ name: `db_${n}`, addresses: [`10.0.0.${n}`] }));
  assert.deepEqual(errorsOf(importedWith({ servers, survivor: true }, "node db_1 db_2\n")), []);
});

Deno.test("import: an invalid answer is refused", () => {
  const machine = (name: string, ...addresses: string[]) => ({ name, addresses });
  const refused = [
    [{ servers: [machine("c", "10.0.0.3")] }, /--server: the old cluster has no node c/],
    [{ servers: [machine("a", "10.0.0.2")] }, /--server: 10\.0\.0\.2 belongs to b/],
    [{ witness: machine("a") }, /--witness-node: a is a data node/],
    [{ witness: machine("w", "10.0.0.9"), survivor: true }, /only to a two-node cluster/],
    [{ fence: "power" }, /--fence: power is not an absolute path/],
    [{ sizes: ["r1=1GiB"] }, /--size: specify VOLUME=SIZE for one of r0/],
    [{ sizes: ["20"] }, /--size: "20" has no unit/],
  ] as const;
  for (const [answers, why] of refused) assert.throws(() => importedWith(answers, DRBD), why);
});

Deno.test("import: a bind mount becomes a mount with bind", () => {
  const line = "a drbddisk::r0 Filesystem::/dev/drbd0::/data Filesystem::/data/a::/a::none::bind " +
    "Filesystem::/data/b::/b::none::rbind,ro shop\n";
  const text = importedWith({ survivor: true, sizes: ["1GiB"] }, line, DRBD);
  assert.match(text, /\{ kind = "mount", path = "\/a", bind = "\/data\/a" \}/);
  assert.match(text, /path = "\/b", bind = "\/data\/b", options = "rbind,ro" \}/);
  assert.match(topOf(text), /Heartbeat neither monitored them nor limited their time/);
  assert.deepEqual(errorsOf(text), []);
});

Deno.test("import: a handler that reports a split brain becomes a hook", () => {
  const handler = (command: string) =>
    imported(`common { handlers { split-brain "${command}"; } }\n${DRBD}`);
  assert.match(
    handler("/notify root"),
    /volumes = \["r0"\], nodes = \["a", "b"\].*"\/notify root"\].*DRBD_RESOURCE = "r0"/,
  );
  assert.match(topOf(handler("/notify; reboot -f")), /the handler is not run/);
  assert.doesNotMatch(handler("/notify; reboot -f"), /^\[hooks\]/m);
});
