import assert from "node:assert/strict";
import fc from "../property.ts";
import { Views } from "../../src/wire/views.ts";

Deno.test("a view covers the requested range, and a repeated request returns the cached view", () => {
  const area = Uint8Array.from({ length: 70_000 }, (_, i) => i * 7);
  // Start at a nonzero offset in the buffer, as a part of a slab does.
  const bytes = area.subarray(64);
  const views = new Views(bytes);
  const part = fc.tuple(fc.nat(65_536), fc.nat(4096));
  fc.assert(fc.property(fc.array(part, { maxLength: 50 }), (parts) => {
    for (const [from, length] of [...parts, ...parts]) {
      const view = views.at(from, length);
      assert.equal(view.byteOffset, bytes.byteOffset + from);
      assert.equal(view.length, length);
      assert.equal(views.at(from, length), view);
    }
  }));
});
