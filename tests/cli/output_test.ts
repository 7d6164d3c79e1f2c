import assert from "node:assert/strict";
import { count } from "../../src/base/format.ts";
import { formatTable, writeText } from "../../src/cli/base/output.ts";

Deno.test("formatTable aligns columns and leaves no trailing spaces", () => {
  assert.deepEqual(
    formatTable(["NODE", "STATE", "LINKS"], [
      ["node1", "online", "2/2"],
      ["témoin", "late", ""],
      ["b"],
    ]),
    [
      "NODE    STATE   LINKS",
      "node1   online  2/2",
      "témoin  late",
      "b",
    ],
  );
  assert.deepEqual(formatTable(["A"], []), ["A"]);
});

Deno.test("count uses the singular only for 1", () => {
  assert.deepEqual([0, 1, 2].map((number) => count(number, "node")), [
    "0 nodes",
    "1 node",
    "2 nodes",
  ]);
});

Deno.test("writeText loses no data after short writes or a full pipe", () => {
  const taken: number[] = [];
  let refusals = 2;
  writeText({
    writeSync(bytes) {
      if (taken.length === 3 && refusals-- > 0) throw new Deno.errors.WouldBlock("full");
      taken.push(...bytes.subarray(0, 3));
      return Math.min(3, bytes.length);
    },
  }, "état\nfin\n");
  assert.equal(new TextDecoder().decode(new Uint8Array(taken)), "état\nfin\n");
});

Deno.test("writeText ignores a closed pipe or terminal, but reports other errors", () => {
  writeText({
    writeSync: () => {
      throw new Deno.errors.BrokenPipe("gone");
    },
  }, "text");
  const closed = Object.assign(new Error("a terminal that was closed"), { code: "EIO" });
  writeText({
    writeSync: () => {
      throw closed;
    },
  }, "text");
  const full = () => {
    throw new Deno.errors.PermissionDenied("full");
  };
  assert.throws(
    () => writeText({ writeSync: full }, "text"),
    /^CommandError: bascule: cannot write the output: full$/,
  );
});
