import assert from "node:assert/strict";
import { SlotTable } from "../../src/snapshot/slot_table.ts";

const CHUNKS = 256;
const SERIALS = Array.from({ length: 64 }, (_, i) => i + 1);

/** Every snapshot has a copy of the same chunks, which makes the chains long. */
function fullTable(): SlotTable {
  const table = new SlotTable(CHUNKS * SERIALS.length);
  const data = new Uint8Array(1);
  for (const serial of SERIALS) {
    for (let chunk = 0; chunk < CHUNKS; chunk++) table.publish(table.reserve(chunk, serial, data));
  }
  return table;
}

Deno.test("the sweep after a start does not search for the entries of existing snapshots", () => {
  const table = fullTable();
  assert.deepEqual([table.sweep(0, SERIALS), table.used], [table.slots, table.slots]);
});

Deno.test("a sweep of long chains proceeds in short portions, and frees every unused slot", () => {
  const table = fullTable();
  let next = table.sweep(0, [40]);
  assert.ok(next > 0 && next < 1000, `${next} slots were examined at once`);
  while (next < table.slots) next = table.sweep(next, [40]);
  assert.deepEqual([table.used, table.find(7, 40)], [CHUNKS, 39 * CHUNKS + 7]);
});
