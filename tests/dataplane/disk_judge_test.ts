/** Tests the comparison of two disks, in simulated intervals of five seconds. */
import assert from "node:assert/strict";
import { DiskJudge } from "../../src/dataplane/speed/disk_judge.ts";
import { DiskMeter, type DiskWork } from "../../src/dataplane/speed/disk_meter.ts";
import { RequestKind } from "../../src/volume/types.ts";

const [Read, Write, Flush] = [RequestKind.Read, RequestKind.Write, RequestKind.Flush];

/** Requests that take `ms` each, and are submitted in batches of `depth`. */
type Load = readonly [kind: RequestKind, requests: number, ms: number, depth?: number];

function work(...loads: Load[]): DiskWork {
  const meter = new DiskMeter();
  for (const [kind, requests, ms, depth = 1] of loads) {
    for (let n = 0; n < requests; n++) meter.record(kind, (n - n % depth) * ms, (n + 1) * ms);
  }
  return meter.take();
}

/** Returns a function that runs some intervals, and returns the finding. */
function bench() {
  const judge = new DiskJudge();
  let now = 0;
  return (intervals: number, own: DiskWork, peer: DiskWork, deviceRequests = 0) => {
    for (let n = 0; n < intervals; n++) {
      judge.addPeerWork(peer);
      judge.review(now += 5000, own, deviceRequests);
    }
    return judge.finding;
  };
}

const [SLOW, FAST, IDLE] = [work([Write, 10, 500]), work([Write, 10, 2]), work()];

Deno.test("a disk is slow after 30 s, and until it has been clearly fast for 15 s", () => {
  // Breaks when a disk near the limit alternates between the findings.
  const run = bench();
  assert.equal(run(5, SLOW, FAST), undefined);
  assert.deepEqual(run(1, SLOW, FAST), { kind: "write", latencyMs: 500, peerLatencyMs: 2 });
  assert.ok(run(20, work([Write, 10, 40]), FAST));
  assert.ok(run(2, FAST, FAST));
  assert.equal(run(1, FAST, FAST), undefined);
});

Deno.test("the page cache does not hide rare slow flushes", () => {
  // Breaks when fast cached requests count as proof of health.
  const run = bench();
  const cached = work([Read, 9000, 0.01], [Write, 5, 0.01]);
  for (let n = 0; n < 6; n++) {
    assert.equal(run(1, cached, cached), undefined);
    run(1, work([Flush, 1, 900]), work([Flush, 1, 3]));
  }
  assert.equal(run(5, cached, cached)?.kind, "flush");
});

Deno.test("the finding about an idle disk expires after ten minutes", () => {
  // Breaks when a pause of the clients clears the finding, or when nothing ever does.
  const run = bench();
  run(6, SLOW, FAST);
  assert.ok(run(119, IDLE, IDLE));
  assert.equal(run(2, IDLE, IDLE), undefined);
});

Deno.test("short slow phases of a disk do not add up", () => {
  // Breaks when a fast interval does not restart the count.
  const run = bench();
  for (let n = 0; n < 10; n++) assert.equal(run(4, SLOW, FAST) ?? run(1, FAST, FAST), undefined);
});

const HEALTHY: Record<string, readonly [DiskWork, DiskWork, deviceRequests?: number]> = {
  "two equally slow disks": [SLOW, SLOW],
  "the faster of two disks": [FAST, SLOW],
  "a peer that reports no times": [SLOW, IDLE],
  "heavy reads on the Primary only": [work([Read, 600, 8, 32], [Write, 10, 250]), FAST],
  "a scrub": [work([Read, 400, 10, 8], [Write, 10, 90]), work([Read, 400, 1], [Write, 10, 1])],
  "the target of a resync": [
    work([Write, 500, 0.3], [Flush, 2, 2000]),
    work([Read, 500, 1], [Flush, 1, 2]),
  ],
  "a hard disk beside an SSD": [work([Flush, 120, 35]), work([Flush, 120, 0.2])],
  "a queue at a hard disk beside an SSD": [work([Write, 400, 12, 64]), work([Write, 400, 0.1])],
  "a queue at the slightly slower disk": [work([Write, 200, 25, 64]), work([Write, 200, 15])],
  "a disk that is busy with other volumes": [SLOW, FAST, 700],
};

for (const [name, loads] of Object.entries(HEALTHY)) {
  Deno.test(`no slow disk is reported for ${name}`, () => {
    // Breaks when a high latency alone raises the alarm.
    assert.equal(bench()(50, ...loads), undefined);
  });
}
