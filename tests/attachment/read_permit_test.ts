/** Tests the permit for local reads. The Primary's thread acts while the relay is copying. */
import assert from "node:assert/strict";
import { ReadPermit } from "../../src/attachment/read_permit.ts";
import { LocalReadCell, localReadMemory } from "../../src/dataplane/control/local_read_cell.ts";
import { WITHDRAWN } from "../../src/protocol/events.ts";
import { READ } from "./settings.ts";

const KIB = 1024;
const LEASE = { epoch: 5, until: Infinity };

function granted(until = 100): ReadPermit {
  const permit = new ReadPermit();
  permit.grant(5, 1, until);
  return permit;
}

function reads(
  permit: ReadPermit,
  { now = 0, epoch = 1, lease = LEASE, request = READ, meanwhile = () => {} } = {},
): boolean {
  const copy = () => {
    meanwhile();
    return true;
  };
  return permit.read(request, epoch, now, { lease: () => lease, copy });
}

Deno.test("a local read needs a permit for its epoch and a lease for the Primary's epoch", () => {
  assert.ok(reads(granted()));
  assert.ok(!reads(new ReadPermit()));
  assert.ok(!reads(granted(), { epoch: 2 }));
  assert.ok(!reads(granted(), { lease: { ...LEASE, epoch: 6 } }));
  for (const until of [50, 0, WITHDRAWN]) {
    assert.ok(!reads(granted(), { now: 50, lease: { ...LEASE, until } }));
  }
});

Deno.test("a permit expires on time, whatever the uptime of the machine", () => {
  for (const until of [100.5, 2 ** 31, 2 ** 32, 2 ** 40 + 7]) {
    const results = [-2, 0, 5000].map((late) => reads(granted(until), { now: until + late }));
    assert.deepEqual(results, [true, false, false]);
  }
});

Deno.test("a copy is discarded if a write or a revocation overlapped it in time", () => {
  // Breaks when a client can see a torn write, or one that a failover would undo.
  const interruptions: ((permit: ReadPermit) => void)[][] = [
    [(permit) => permit.beginWrite(READ), (permit) => permit.endWrite(READ)],
    [(permit) => permit.revoke(), (permit) => permit.grant(5, 1, 100)],
    [(permit) => permit.grant(6, 1, 100), (permit) => permit.grant(5, 1, 100)],
  ];
  for (const steps of interruptions) {
    for (const [from, to] of [[0, 0], [0, 1], [0, 2], [1, 1], [1, 2], [2, 2]]) {
      const permit = granted();
      for (const step of steps.slice(0, from)) step(permit);
      const meanwhile = () => steps.slice(from, to).forEach((step) => step(permit));
      assert.equal(reads(permit, { meanwhile }), to === 0 || from === 2, `${from} to ${to}`);
    }
  }
  const permit = granted();
  assert.ok(reads(permit, { meanwhile: () => permit.grant(5, 1, 200) }));
});

Deno.test("a write excludes every read that it touches, but not distant ones", () => {
  const base = 2 ** 43;
  const request = { ...READ, offset: base - 1, length: 128 * KIB + 2 };
  const writes = [[-1, 1], [70 * KIB, 1], [128 * KIB, 1], [-(2 ** 31), 2 ** 31], [192 * KIB, 1]];
  const results = writes.map(([offset, length]) => {
    const permit = granted();
    permit.beginWrite({ offset: base + offset!, length: length! });
    return reads(permit, { request });
  });
  assert.deepEqual(results, [false, false, false, false, true]);
});

Deno.test("a restarted data plane gets the permit only after its predecessor has released it", () => {
  const memory = localReadMemory();
  const [first, second] = [new LocalReadCell(memory), new LocalReadCell(memory)];
  assert.ok(first.claim(10, 0, 20) && !second.claim(11, 0, 21));
  first.permit.grant(5, 1, 100);
  assert.ok(!reads(second.permit, { meanwhile: () => first.release() }));
  first.permit.beginWrite(READ);
  assert.ok(second.claim(11, 0, 21) && !reads(second.permit));
  second.permit.grant(5, 1, 100);
  assert.deepEqual([reads(first.permit), first.fd], [true, 11]);
});
