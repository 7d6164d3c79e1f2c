/**
 * Authenticates each frame of an unencrypted replication link. An attacker on the path can read the
 * frames but cannot modify them.
 *
 * Bytes 36 to 51 of the header hold the GMAC (NIST SP 800-38D) of its bytes 0 to 35 and the
 * payload. Keys and nonces are used as in `link_encryption.ts`, with a frame in place of a record, so a
 * frame that is replayed, omitted, reordered or reflected fails. The header's CRC is computed
 * without the proof.
 */
import { createCipheriv } from "node:crypto";
import type { DirectionKeys } from "./link_keys.ts";
import { KeySchedule, RECORDS_PER_KEY } from "./link_encryption.ts";

const PROOF_AT = 36;
const PROOF_BYTES = 16;

/**
 * Writes the AES-256-GMAC of the concatenated parts to `tag`. Callers never modify the bytes of a
 * key.
 */
export type Gmac = (
  key: Uint8Array,
  nonce: Uint8Array,
  parts: readonly Uint8Array[],
  tag: Uint8Array,
) => void;

/** A slow implementation that needs no system library. */
export const PLAIN_GMAC: Gmac = (key, nonce, parts, tag) => {
  const whole = new Uint8Array(parts.reduce((sum, { length }) => sum + length, 0));
  let at = 0;
  for (const part of parts) {
    whole.set(part, at);
    at += part.length;
  }
  const cipher = createCipheriv("aes-256-gcm", key, nonce);
  cipher.setAAD(whole);
  cipher.final();
  tag.set(cipher.getAuthTag());
};

/**
 * Computes the proofs of successive frames in one direction, without allocating memory per frame.
 */
class Direction {
  readonly #keys: KeySchedule;
  readonly #gmac: Gmac;
  readonly #fields = new Uint8Array(PROOF_AT);
  readonly #parts: Uint8Array[] = [this.#fields];
  readonly #tag = new Uint8Array(PROOF_BYTES);

  constructor(key: Uint8Array, gmac: Gmac) {
    this.#keys = new KeySchedule(key, RECORDS_PER_KEY);
    this.#gmac = gmac;
  }

  begin(header: Uint8Array, at: number): void {
    for (let i = 0; i < PROOF_AT; i++) this.#fields[i] = header[at + i]!;
  }

  end(head: Uint8Array, data: Uint8Array): Uint8Array {
    const { key, nonce } = this.#keys.advance();
    this.#parts[1] = head;
    this.#parts[2] = data;
    this.#gmac(key, nonce, this.#parts, this.#tag);
    return this.#tag;
  }
}

/**
 * Creates and verifies the proofs at one end of a link. A payload is passed as a head and data,
 * either of which may be empty.
 */
export class FrameProofs {
  readonly #sent: Direction;
  readonly #received: Direction;
  readonly #claimed = new Uint8Array(PROOF_BYTES);

  /** If `gmac` is null, the slow built-in implementation is used. */
  constructor(keys: DirectionKeys, gmac: Gmac | null) {
    this.#sent = new Direction(keys.send, gmac ?? PLAIN_GMAC);
    this.#received = new Direction(keys.receive, gmac ?? PLAIN_GMAC);
  }

  /** Writes the proof into the encoded header of the next outgoing frame. */
  prove(header: Uint8Array, head: Uint8Array, data: Uint8Array): void {
    this.#sent.begin(header, 0);
    header.set(this.#sent.end(head, data), PROOF_AT);
  }

  /**
   * Saves the proof of the received header at offset `at` and zeroes it, so that the header can be
   * decoded.
   */
  extractProof(bytes: Uint8Array, at: number): void {
    this.#received.begin(bytes, at);
    for (let i = 0; i < PROOF_BYTES; i++) {
      this.#claimed[i] = bytes[at + PROOF_AT + i]!;
      bytes[at + PROOF_AT + i] = 0;
    }
  }

  /**
   * Whether the saved proof matches the last header and this payload. It must be called exactly
   * once for each frame.
   */
  verify(head: Uint8Array, data: Uint8Array): boolean {
    const due = this.#received.end(head, data);
    let differences = 0;
    for (let i = 0; i < PROOF_BYTES; i++) differences |= due[i]! ^ this.#claimed[i]!;
    return differences === 0;
  }
}
