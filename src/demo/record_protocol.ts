/**
 * The protocol between the demo's client and its service. Records have a fixed size, and are written
 * and read by index. A write is acknowledged only after the volume has flushed it.
 *
 * Request: op (u32: 1 write, 2 read), index (u32), then for a write the record's bytes.
 * Answer: status (u32: 0 done), then for a read the record's bytes. All integers big-endian.
 *
 * @module
 */

/** The size of a record in bytes. */
export const RECORD_SIZE = 64 * 1024;
export const REQUEST_HEADER = 8;
export const ANSWER_HEADER = 4;
export const Operation = { write: 1, read: 2 } as const;

/**
 * Generates the content of a record. It differs for each index and generation, and is never zero.
 */
export function recordContent(index: number, generation: number): Uint8Array {
  const content = new Uint8Array(RECORD_SIZE);
  const words = new Uint32Array(content.buffer);
  let state = (Math.imul(index + 1, 0x9e3779b1) ^ Math.imul(generation + 1, 0x85ebca6b)) | 1;
  for (let at = 0; at < words.length; at++) {
    // xorshift32 (Marsaglia 2003) is fast, and different seeds produce different records.
    state ^= state << 13;
    state ^= state >>> 17;
    state ^= state << 5;
    words[at] = state;
  }
  return content;
}

/** Fills `target`. Returns false if the connection is closed before the first byte. */
export async function readFull(conn: Deno.Conn, target: Uint8Array): Promise<boolean> {
  for (let at = 0; at < target.length;) {
    const count = await conn.read(target.subarray(at));
    if (count === null) {
      if (at === 0) return false;
      throw new Deno.errors.UnexpectedEof("the connection ended inside a message");
    }
    at += count;
  }
  return true;
}
