/** Encrypts and decrypts single records of a link in buffers of their own. */
import { type Encryptor, type Opener, RECORD_OVERHEAD } from "../../src/wire/link_encryption.ts";

/** Returns the next record. Its plaintext is passed in two parts, and it is written at an offset. */
export function encrypted(encryptor: Encryptor, plain: Uint8Array): Uint8Array {
  const [at, split] = [3, Math.floor(plain.length / 3)];
  const bytes = new Uint8Array(at + plain.length + RECORD_OVERHEAD);
  encryptor.encrypt(plain.subarray(0, split), plain.subarray(split), bytes, at);
  return bytes.slice(at);
}

/** Returns the plaintext of the next record, or null if it is not authentic. */
export function opened(opener: Opener, record: Uint8Array): Uint8Array | null {
  const plain = new Uint8Array(record.length - RECORD_OVERHEAD);
  return opener.open(record, plain) ? plain : null;
}
