/**
 * SHA-256 for short inputs. Each call of `node:crypto` builds a stream, which costs more than hashing a
 * heartbeat, and loading that module takes longer than most commands.
 */
import { hmac } from "@noble/hashes/hmac.js";
import { sha256 } from "@noble/hashes/sha2.js";

/** Caches the initial HMAC state of each key, which saves hashing two blocks for every message. */
const KEYED = new WeakMap<Uint8Array, ReturnType<typeof hmac.create>>();

/** HMAC-SHA256 (RFC 2104). The bytes of a key must never change. */
export function hmacOf(key: Uint8Array, message: Uint8Array): Uint8Array {
  if (!KEYED.has(key)) KEYED.set(key, hmac.create(sha256, key));
  return KEYED.get(key)!.clone().update(message).digest();
}
