/** DRBD's dual-primary mode becomes a shared volume, and a cloned OCFS2 a group on every node. */
import assert from "node:assert/strict";
import { DRBD, errorsOf, importedWith, topOf } from "./importing.ts";

const ANSWERS = { witness: { name: "w", addresses: ["10.0.0.9"] }, sizes: ["1GiB"] };
const dual = (value = "") => DRBD.replace("on a", `net { allow-two-primaries ${value}; } on a`);
const STACK = `node 1: a
node 2: b
primitive d ocf:linbit:drbd params drbd_resource=r0
primitive dlm ocf:pacemaker:controld op monitor interval=60
primitive o2cb ocf:ocfs2:o2cb
primitive fs Filesystem params device=/dev/drbd0 directory=/srv fstype=ocfs2
primitive web systemd:nginx
primitive vip IPaddr2 params ip=10.0.0.3 cidr_netmask=24
clone both d meta promotable=true promoted-max=2
clone webs web
colocation c1 inf: files both:Promoted
colocation c2 inf: webs files
colocation c3 inf: vip webs
order o1 inf: both:promote files:start
order o2 inf: files webs
`;
const LAYOUTS = [
  "group locks dlm o2cb\nclone base locks\nclone files fs\norder o3 inf: base files\n",
  "group all dlm o2cb fs\nclone files all\n",
];

Deno.test("import: a cloned OCFS2 and its service become one group on every node", () => {
  for (const layout of LAYOUTS) {
    const text = importedWith(ANSWERS, STACK + layout, dual());
    assert.deepEqual(errorsOf(text), []);
    assert.match(text, /^shared = true$[^]*^\[ocfs2\]\nnodes = \{ a = 1, b = 2 \}/m);
    assert.match(
      text,
      /everywhere = true\nresources = \[\n {2}"volume:r0",\n.*"ocfs2" \},\n(?: {2}#.*\n)* {2}"systemd:nginx",\n\]/,
    );
    assert.match(text, /\[groups\.vip\]\n.*\nchecks = \["files"\]/);
    assert.match(topOf(text), /--update-cluster-stack/);
    assert.doesNotMatch(topOf(text), /no longer applies|lock manager|no translation/);
  }
});

Deno.test("import: a cloned GFS2 gets its lock settings, a watchdog and self-fencing", () => {
  const layout = "group all dlm fs\nclone files all\n";
  const stack = STACK.replace("=ocfs2", "=gfs2").replace(/^primitive o2cb.*\n/m, "");
  const text = importedWith(ANSWERS, stack + layout, dual());
  assert.deepEqual(errorsOf(text), []);
  assert.match(text, /^watchdog = [^]*^\[gfs2\]\nnodes = \{ a = 1, b = 2 \}[^]*"self-fence"/m);
  assert.match(topOf(text), /fcntl locks will fail/);
  assert.doesNotMatch(text, /\[ocfs2\]|tunefs/);
});

Deno.test("import: no other file system is mounted on every node", () => {
  // Breaks when the result would mount a file system twice without locks.
  for (const [from, to] of [["=ocfs2", "=gfs"], ["=ocfs2", "=ext4"], ["drbd0", "sdb"]] as const) {
    const text = importedWith(ANSWERS, STACK.replace(from, to) + LAYOUTS[0], dual());
    assert.deepEqual(errorsOf(text), []);
    assert.doesNotMatch(text, /kind = "mount"|"mount:|\[ocfs2\]/);
    assert.match(topOf(text), /"clone files": .*only for OCFS2/);
  }
});

Deno.test("import: allow-two-primaries makes a volume shared where that is possible", () => {
  const isShared = (text: string) => /^shared = true$/m.test(text);
  const results = ["", "yes", "no"].map((value) => importedWith(ANSWERS, dual(value)));
  assert.deepEqual(results.map(isShared), [true, true, false]);
  const survivor = importedWith({ survivor: true, sizes: ["1GiB"] }, dual());
  assert.equal(isShared(survivor), false);
  assert.match(topOf(survivor), /shared = true was left out of volume r0/);
});

Deno.test("import: a group that follows the shared file system is not said to run without it", () => {
  const ordered = `${STACK}${LAYOUTS[1]}order o4 inf: files vip\n`;
  const text = importedWith(ANSWERS, ordered, dual());
  assert.match(text, /checks = \["files"\]\nafter = \["files"\]/);
  assert.match(text, /"rsc_order o4": group vip runs only where group files runs, but/);
  const free = importedWith(ANSWERS, ordered.replace(/^colocation c3.*\n/m, ""), dual());
  assert.match(free, /"rsc_order o4": .*group vip also runs without group files/);
});
