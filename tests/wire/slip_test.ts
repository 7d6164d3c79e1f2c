import assert from "node:assert/strict";
import fc from "../property.ts";
import { encodeSlip, SlipReader } from "../../src/wire/slip.ts";

const datagrams = fc.array(fc.uint8Array({ minLength: 1, maxLength: 64 }), { maxLength: 8 });

Deno.test("SLIP datagrams survive a round trip in chunks of any size", () => {
  fc.assert(
    fc.property(datagrams, fc.infiniteStream(fc.integer({ min: 1, max: 20 })), (sent, sizes) => {
      const line = sent.flatMap((datagram) => [...encodeSlip(datagram)]);
      const reader = new SlipReader(64);
      const got: Uint8Array[] = [];
      while (line.length > 0) {
        const piece = line.splice(0, sizes.next().value);
        got.push(...reader.read(new Uint8Array(piece)));
      }
      assert.deepEqual(got, sent);
    }),
  );
});

Deno.test("line noise does not corrupt the datagrams that follow it", () => {
  fc.assert(fc.property(fc.uint8Array({ maxLength: 200 }), datagrams, (noise, sent) => {
    const reader = new SlipReader(64);
    reader.read(noise);
    const got = sent.flatMap((datagram) => reader.read(encodeSlip(datagram)));
    assert.deepEqual(got.slice(got.length - sent.length), sent);
    assert.ok(got.every(({ length }) => length <= 64));
  }));
});
