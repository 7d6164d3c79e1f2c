import assert from "node:assert/strict";
import { systemGcm } from "../../src/os/crypto/aes_gcm.ts";
import { FrameProofs } from "../../src/wire/frame_proofs.ts";

const [ONE, OTHER] = [new Uint8Array(32).fill(1), new Uint8Array(32).fill(2)];
/** The library is loaded outside the tests, because it stays open until the process exits. */
const system = systemGcm();

/** Creates the two ends of a link. One uses OpenSSL and the other uses Deno's implementation. */
function link(): [FrameProofs, FrameProofs] {
  assert.ok(system !== null, "there is no libcrypto: install libssl3");
  return [
    new FrameProofs({ send: ONE.slice(), receive: OTHER.slice() }, system.gmac),
    new FrameProofs({ send: OTHER, receive: ONE }, null),
  ];
}

function sent(from: FrameProofs, payload = 20): Uint8Array {
  const frame = new Uint8Array(64 + payload).map((_, i) => i * 31).fill(0, 36, 64);
  from.prove(frame, frame.subarray(64, 71), frame.subarray(71));
  return frame;
}

function accepts(end: FrameProofs, frame: Uint8Array): boolean {
  const bytes = Uint8Array.from([9, ...frame]);
  end.extractProof(bytes, 1);
  assert.ok(bytes.subarray(37, 53).every((byte) => byte === 0));
  return end.verify(frame.subarray(64, 71), frame.subarray(71));
}

Deno.test("frames of any length authenticate in both directions on interleaved links", () => {
  const links = [link(), link()];
  for (const payload of [0, 1, 7, 12, 4096, 70_001]) {
    for (const [a, b] of [...links, links[1]!]) {
      assert.ok(accepts(b, sent(a, payload)) && accepts(a, sent(b, payload)));
    }
  }
});

Deno.test("authentication fails if any byte of the header fields, proof or payload is changed", () => {
  // The proof does not cover bytes 52 to 63, which the decoder checks: zeroes and the header's CRC.
  for (let at = 0; at < 84; at = at === 51 ? 64 : at + 1) {
    const [a, b] = link();
    const frame = sent(a);
    frame[at]! ^= 1;
    assert.equal(accepts(b, frame), false, `byte ${at}`);
  }
});

Deno.test("authentication fails for a replayed, reordered or reflected frame", () => {
  const [a, b] = link();
  const [first, second] = [sent(a), sent(a)];
  assert.deepEqual([accepts(b, first), accepts(b, first)], [true, false]);
  assert.equal(accepts(link()[1], second), false);
  assert.equal(accepts(a, first), false);
});
