/**
 * Identifies a TCP connection by a short string, so that a set of 100,000 of them is cheap. Each
 * character is a 16-bit word: the flags, the local port, the remote port, the local address and the
 * remote address.
 */
import { type HostPort, ipBytes } from "./ip.ts";

/** The identity of one connection, as its client sees it. */
export type ConnectionKey = string;
/** The words of a local address. */
export type AddressKey = string;

/** The flags of a key. A translated connection is forwarded, for example to a container. */
export const KEY_FLAGS = { IPV6: 1, TRANSLATED: 2 } as const;

/** The offsets of a connection's fields in a buffer. All fields are in network byte order. */
export interface FieldOffsets {
  readonly localPort: number;
  readonly remotePort: number;
  readonly local: number;
  readonly remote: number;
}

/** The number of words in a key that has these flags. */
export function keyLength(flags: number): number {
  return flags & KEY_FLAGS.IPV6 ? 19 : 7;
}

/** Builds a key from the fields in a buffer. */
export function keyAt(bytes: Uint8Array, flags: number, at: FieldOffsets): ConnectionKey {
  const words = [flags, wordAt(bytes, at.localPort), wordAt(bytes, at.remotePort)];
  const length = flags & KEY_FLAGS.IPV6 ? 16 : 4;
  for (let n = 0; n < length; n += 2) words.push(wordAt(bytes, at.local + n));
  for (let n = 0; n < length; n += 2) words.push(wordAt(bytes, at.remote + n));
  return String.fromCharCode(...words);
}

/** Builds a key from two endpoints of the same family. */
export function connectionKey(local: HostPort, remote: HostPort): ConnectionKey {
  const flags = local.host.includes(":") ? KEY_FLAGS.IPV6 : 0;
  return String.fromCharCode(flags, local.port, remote.port) + addressKey(local.host) +
    addressKey(remote.host);
}

/** Converts the text of an IP address. */
export function addressKey(address: string): AddressKey {
  const bytes = ipBytes(address);
  const words = Array.from({ length: bytes.length / 2 }, (_, n) => wordAt(bytes, 2 * n));
  return String.fromCharCode(...words);
}

/** The address to which the client has connected. */
export function localAddressOf(key: ConnectionKey): AddressKey {
  return key.slice(3, (key.length + 3) / 2);
}

/** The address of the client. */
export function remoteAddressOf(key: ConnectionKey): AddressKey {
  return key.slice((key.length + 3) / 2);
}

/** Whether netfilter translated the destination of the connection. */
export function isTranslated(key: ConnectionKey): boolean {
  return (key.charCodeAt(0) & KEY_FLAGS.TRANSLATED) !== 0;
}

/** The port to which the client has connected. */
export function localPortOf(key: ConnectionKey): number {
  return key.charCodeAt(1);
}

/** The port of the other end. */
export function remotePortOf(key: ConnectionKey): number {
  return key.charCodeAt(2);
}

/** The words of a key or an address in network byte order. */
export function keyBytes(key: string): Uint8Array<ArrayBuffer> {
  const bytes = new Uint8Array(2 * key.length);
  writeWords(bytes, 0, key);
  return bytes;
}

/** Writes a key, or a part of one, into a buffer in network byte order. */
export function writeWords(bytes: Uint8Array, at: number, words: string): void {
  for (let n = 0; n < words.length; n++) {
    bytes[at + 2 * n] = words.charCodeAt(n) >> 8;
    bytes[at + 2 * n + 1] = words.charCodeAt(n);
  }
}

function wordAt(bytes: Uint8Array, at: number): number {
  return bytes[at]! << 8 | bytes[at + 1]!;
}
