import assert from "node:assert/strict";
import { systemGcm } from "../../src/os/crypto/aes_gcm.ts";
import { FrameProofs } from "../../src/wire/frame_proofs.ts";

const [ONE, OTHER] = [new Uint8Array(32).fill(1), new Uint8Array(32).fill(2)];
/** Loaded here: it stays until the process ends. */
const system = systemGcm();

/** One end proves by OpenSSL, the other by Deno. */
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
  end.take(bytes, 1);
  assert.ok(bytes.subarray(37, 53).every((byte) => byte === 0));
  return end.holds(frame.subarray(64, 71), frame.subarray(71));
}

Deno.test("frames of any length pass in both directions, of several links in turn", () => {
  const links = [link(), link()];
  for (const payload of [0, 1, 7, 12, 4096, 70_001]) {
    for (const [a, b] of [...links, links[1]!]) {
      assert.ok(accepts(b, sent(a, payload)) && accepts(a, sent(b, payload)));
    }
  }
});

Deno.test("a frame with any field, or any byte of proof or payload changed, fails", () => {
  // Bytes 52 to 63 say nothing: the decoder wants zeroes, and the CRC of the rest.
  for (let at = 0; at < 84; at = at === 51 ? 64 : at + 1) {
    const [a, b] = link();
    const frame = sent(a);
    frame[at]! ^= 1;
    assert.equal(accepts(b, frame), false, `byte ${at}`);
  }
});

Deno.test("a frame that is repeated, comes before its turn, or is sent back, fails", () => {
  const [a, b] = link();
  const [first, second] = [sent(a), sent(a)];
  assert.deepEqual([accepts(b, first), accepts(b, first)], [true, false]);
  assert.equal(accepts(link()[1], second), false);
  assert.equal(accepts(a, first), false);
});
