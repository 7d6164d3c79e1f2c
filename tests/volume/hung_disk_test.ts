/** Tests two replicas whose disks hang temporarily or permanently. */
import assert from "node:assert/strict";
import { RequestKind } from "../../src/volume/types.ts";
import { DISK_TIMEOUT } from "./fake_disk.ts";
import type { WorldOptions } from "./harness.ts";
import { Pair } from "./pair.ts";

const Read = RequestKind.Read;
const Write = RequestKind.Write;
const Flush = RequestKind.Flush;

/** Returns an in-sync pair in which one node's disk completes no more I/O. */
function hanging(index: number, options: WorldOptions = {}): Pair {
  const pair = Pair.settled({ onIoError: "detach", ...options });
  // Put the first extent into the activity log, so that later writes to it are submitted to the
  // disk.
  pair.world.request(0, Write, 1);
  pair.settle(100);
  pair.world.diskMay = (node) => node !== index;
  return pair;
}

/** Lets the timeout of the Primary's disk expire. */
function timeOut(pair: Pair): void {
  const volume = pair.world.nodes[0].volume!;
  volume.reportDiskStall(0.9 * DISK_TIMEOUT);
  pair.settle(500);
  volume.reportDiskStall(DISK_TIMEOUT);
  pair.settle(500);
}

/** Lets the hung disk complete its outstanding I/O. */
function wake(pair: Pair): void {
  pair.world.diskMay = () => true;
  pair.settle(100);
}

Deno.test("a hung disk is reported for as long as requests wait for it", () => {
  // Breaks when the verdict claims that a group is serving although its clients wait for a disk.
  const pair = hanging(0);
  const [alpha] = pair.world.nodes;
  pair.world.request(0, Write, 2);
  const reports = [9000, 10_000, 0, 10_000].map((silence) => {
    alpha.volume!.reportDiskStall(silence);
    return alpha.report!.unresponsive;
  });
  assert.deepEqual(reports, [undefined, true, undefined, true]);
  timeOut(pair);
  assert.equal(alpha.report!.unresponsive, undefined);
});

Deno.test("a Primary whose disk hangs completes both pending and new requests through its peer", () => {
  const pair = Pair.settled({ onIoError: "detach" });
  const [alpha, beta] = pair.world.nodes;
  const early = pair.world.request(0, Write, 7, 3);
  pair.settle(100);
  pair.world.diskMay = (node) => node !== 0;
  const writes = [8, 5000, 9].map((block) => pair.world.request(0, Write, block));
  const reads = [pair.world.request(0, Read, 7), pair.world.request(0, Read, 8)];
  const flush = pair.world.request(0, Flush);
  pair.settle(500);
  const all = [...writes, ...reads, flush];
  alpha.volume!.reportDiskStall(0.9 * DISK_TIMEOUT);
  pair.settle(500);
  assert.ok(all.every(({ answered }) => answered === null), "requests wait until the timeout");

  timeOut(pair);
  assert.ok(all.every(({ answered }) => answered === 0));
  assert.deepEqual(pair.world.dataOf(reads[0]!), [early.value]);
  assert.deepEqual(pair.world.dataOf(reads[1]!), [writes[0]!.value]);
  assert.deepEqual(pair.cluster.register.upToDate, ["bbbbbbbb"]);
  assert.equal(alpha.report!.throughPeer, true);
  assert.match(alpha.report!.failure!, /no I\/O has completed for 30 s: .* not responding/);

  // New requests reuse the same operation indexes when the late completions arrive.
  const { filter } = pair.world;
  pair.world.filter = () => false;
  const later = [17, 18, 19, 5010].map((block) => pair.world.request(0, Write, block));
  const again = [7, 8, 9, 5000].map((block) => pair.world.request(0, Read, block));
  wake(pair);
  assert.ok([...later, ...again].every(({ answered }) => answered === null));
  pair.world.filter = filter;
  pair.settle(100);
  assert.ok([...later, ...again].every(({ answered }) => answered === 0));
  assert.deepEqual(again.map((one) => pair.world.dataOf(one)[0]), [
    early.value,
    writes[0]!.value,
    writes[2]!.value,
    writes[1]!.value,
  ]);
  assert.equal(beta.disk.get(18), later[1]!.value);
  assert.equal(alpha.report!.disk, "Diskless", "the disk stays unused until it is reopened");
});

Deno.test("a write that reaches a hung disk late is overwritten by the resync after it is reopened", () => {
  const pair = hanging(0);
  const [alpha, beta] = pair.world.nodes;
  const old = pair.world.request(0, Write, 8);
  pair.settle(100);
  timeOut(pair);
  const newer = pair.world.request(0, Write, 8);
  pair.settle(100);
  assert.deepEqual([old.answered, newer.answered], [0, 0]);
  wake(pair);
  assert.equal(alpha.disk.get(8), old.value);
  pair.world.crash(0, false);
  pair.take(1);
  pair.restart(0);
  pair.settle(20_000);
  assert.deepEqual([...pair.cluster.register.upToDate].sort(), ["aaaaaaaa", "bbbbbbbb"]);
  assert.deepEqual([alpha.disk.get(8), beta.disk.get(8)], [newer.value, newer.value]);
});

Deno.test("a read that is stuck on a hung disk gets a new buffer for the peer's data", () => {
  const pair = hanging(0);
  const read = pair.world.request(0, Read, 7, 2);
  const { buffer } = read;
  timeOut(pair);
  assert.equal(read.answered, 0);
  assert.notEqual(read.buffer, buffer);
});

Deno.test("with on_io_error = hand-over, a hung disk does not delay the demotion or the failover", () => {
  const pair = hanging(0, { onIoError: "hand-over" });
  const [alpha] = pair.world.nodes;
  const write = pair.world.request(0, Write, 8);
  const read = pair.world.request(0, Read, 9);
  timeOut(pair);
  assert.deepEqual([write.answered, read.answered], [null, null]);
  assert.equal(alpha.report!.disk, "Diskless");
  alpha.volume!.handleCommand({ type: "demote", forced: true });
  assert.equal(alpha.report!.role, "Secondary");
  assert.ok([write, read].every(({ answered }) => answered === 108), "requests get ESHUTDOWN");
  pair.take(1);
  const next = pair.world.request(1, Write, 8);
  pair.settle(5000);
  assert.equal(next.answered, 0);
  wake(pair);
  assert.equal(pair.world.nodes[1].disk.get(8), next.value);
});

Deno.test("requests that hang on a disk which has already failed complete after the disk timeout", () => {
  const pair = Pair.settled({ onIoError: "detach" });
  const [alpha] = pair.world.nodes;
  const early = pair.world.request(0, Write, 7);
  pair.settle(100);
  pair.world.diskMay = (node, what) => node !== 0 || what === "disk write";
  const waiting = [pair.world.request(0, Read, 7), pair.world.request(0, Flush)];
  alpha.disk.writeError = 5;
  waiting.push(pair.world.request(0, Write, 8), pair.world.request(0, Write, 7));
  pair.settle(1000);
  assert.equal(alpha.report!.throughPeer, true);
  assert.deepEqual(waiting.map(({ answered }) => answered), [null, null, 0, null]);
  timeOut(pair);
  assert.deepEqual(waiting.map(({ answered }) => answered), [0, 0, 0, 0]);
  assert.deepEqual(pair.world.dataOf(waiting[0]!), [early.value]);
  wake(pair);
  alpha.volume!.handleCommand({ type: "demote", forced: false });
  pair.settle(500);
  assert.equal(alpha.report!.role, "Secondary");
});

Deno.test("a sole replica keeps waiting for its disk, however long it hangs", () => {
  const pair = Pair.settled({ onIoError: "detach" });
  const [alpha] = pair.world.nodes;
  pair.world.crash(1, false);
  pair.world.request(0, Write, 1);
  pair.settle(4000);
  pair.world.diskMay = (node) => node !== 0;
  const write = pair.world.request(0, Write, 8);
  alpha.volume!.reportDiskStall(100 * DISK_TIMEOUT);
  pair.settle(500);
  assert.equal(write.answered, null);
  assert.equal(alpha.report!.disk, "UpToDate");
  wake(pair);
  assert.equal(write.answered, 0);
});

Deno.test("neither disk is abandoned if both hang at the same time", () => {
  const pair = hanging(0);
  const [alpha] = pair.world.nodes;
  // Both disks hang, as on shared storage. No request has reached the peer, so its hang is not
  // visible yet.
  pair.world.diskMay = () => false;
  const requests = [pair.world.request(0, Read, 1), pair.world.request(0, Write, 5000)];
  for (let second = 0; second < 10; second++) {
    alpha.volume!.reportDiskStall(DISK_TIMEOUT + 1000 * second);
    pair.settle(1000);
  }
  assert.equal(alpha.report!.disk, "UpToDate");
  alpha.volume!.reportDiskStall(0);
  wake(pair);
  pair.settle(5000);
  assert.ok(requests.every(({ answered }) => answered === 0));
  assert.equal(alpha.report!.disk, "UpToDate");
  assert.equal(pair.cluster.register.upToDate.length, 2);
});

Deno.test("the Primary's disk is not abandoned if it recovers shortly after the peer's", () => {
  const pair = hanging(0);
  const [alpha] = pair.world.nodes;
  pair.world.diskMay = () => false;
  const write = pair.world.request(0, Write, 5000);
  alpha.volume!.reportDiskStall(DISK_TIMEOUT);
  pair.settle(5000);
  pair.world.diskMay = (node) => node !== 0;
  pair.settle(500);
  alpha.volume!.reportDiskStall(DISK_TIMEOUT + 1000);
  pair.settle(500);
  wake(pair);
  alpha.volume!.reportDiskStall(0);
  pair.settle(500);
  assert.equal(write.answered, 0);
  assert.equal(alpha.report!.disk, "UpToDate");
  assert.equal(pair.cluster.register.upToDate.length, 2);

  // The earlier hang does not shorten the grace period of the next one.
  pair.world.diskMay = (node) => node !== 0;
  pair.world.request(0, Write, 8);
  alpha.volume!.reportDiskStall(DISK_TIMEOUT);
  pair.settle(500);
  assert.equal(alpha.report!.disk, "UpToDate");
});

Deno.test("a Secondary whose disk hangs leaves the in-sync set, and rejoins when the disk recovers", () => {
  const pair = hanging(1);
  const [alpha, beta] = pair.world.nodes;
  const requests = [pair.world.request(0, Write, 8), pair.world.request(0, Flush)];
  pair.settle(1000);
  assert.ok(requests.every(({ answered }) => answered === null));
  // Beta keeps answering pings during this time.
  pair.settle(4000);
  assert.ok(requests.every(({ answered }) => answered === 0));
  assert.deepEqual(pair.cluster.register.upToDate, ["aaaaaaaa"]);
  const more = pair.world.request(0, Write, 9);
  beta.volume!.reportDiskStall(10 * DISK_TIMEOUT);
  pair.settle(10_000);
  assert.equal(more.answered, 0);
  assert.notEqual(alpha.report!.peers[0]!.connection, "Connected", "its old I/O is not drained");
  wake(pair);
  pair.settle(10_000);
  assert.equal(pair.cluster.register.upToDate.length, 2);
  assert.equal(beta.disk.get(9), more.value);
});

Deno.test("a verification that a hung disk interrupts leaks no buffers", () => {
  const pair = Pair.settled({ onIoError: "detach" });
  const [alpha] = pair.world.nodes;
  alpha.volume!.handleCommand({ type: "operate", id: 1, what: "verify" });
  pair.settle(10);
  pair.world.diskMay = (node) => node !== 0;
  const write = pair.world.request(0, Write, 8);
  pair.settle(100);
  timeOut(pair);
  assert.equal(write.answered, 0);
  assert.equal(alpha.buffers.size, 0);
  wake(pair);
  assert.equal(alpha.buffers.size, 0);
});
