/**
 * The message in which an agent copies its list of client connections to another agent. It travels
 * in the fragments of `exchange.ts`. Numbers are in network byte order.
 *
 * ```
 * offset size
 *  0     6   number of the recipient's batch that the sender has applied last
 *  6     6   number of this batch, or 0 if the message only acknowledges
 * 12         changes, each of:
 *        1     1 if the connection was added, 0 if it was removed
 *        1     flags: 1 for IPv6, 2 for a translated destination
 *        2+2   local and remote port
 *        n+n   local and remote address, of 4 or 16 bytes each
 * ```
 */
import { Buffer } from "node:buffer";
import { type ConnectionKey, keyAt, keyBytes, keyLength } from "../base/connection_key.ts";
import { FRAGMENT_BYTES, MAX_FRAGMENTS } from "./exchange.ts";

const HEADER = 12;
/** The total length of the keys that fit into one message, in words. */
export const MAX_KEY_WORDS = (MAX_FRAGMENTS * FRAGMENT_BYTES - HEADER) / 2;

/** A connection, and whether it is in the list now. */
export type ConnectionChange = readonly [key: ConnectionKey, isListed: boolean];

/** One message. */
export interface ConnectionChanges {
  readonly applied: number;
  readonly batch: number;
  readonly changes: readonly ConnectionChange[];
}

/** Encodes a message. */
export function encodeChanges({ applied, batch, changes }: ConnectionChanges): Uint8Array {
  const bytes = Buffer.alloc(changes.reduce((sum, [key]) => sum + 2 * key.length, HEADER));
  bytes.writeUIntBE(applied, 0, 6);
  bytes.writeUIntBE(batch, 6, 6);
  let at = HEADER;
  for (const [key, isListed] of changes) {
    bytes.set(keyBytes(key), at);
    bytes[at] = Number(isListed);
    at += 2 * key.length;
  }
  return bytes;
}

/** Returns null if the bytes are not a valid message. */
export function decodeChanges(bytes: Uint8Array): ConnectionChanges | null {
  const changes: ConnectionChange[] = [];
  let at = HEADER;
  while (at < bytes.length) {
    const flags = bytes[at + 1] ?? 0;
    const words = keyLength(flags);
    const fields = { localPort: at + 2, remotePort: at + 4, local: at + 6, remote: at + words + 3 };
    changes.push([keyAt(bytes, flags, fields), bytes[at] === 1]);
    at += 2 * words;
  }
  if (at !== bytes.length) return null;
  const header = Buffer.from(bytes.subarray(0, HEADER));
  return { applied: header.readUIntBE(0, 6), batch: header.readUIntBE(6, 6), changes };
}
