/** Derives the proofs and session keys of a replication link from the cluster key. */
import { createHash, createHmac, hkdfSync } from "node:crypto";
import { uint32 } from "./link_messages.ts";

/**
 * How traffic is protected after the handshake. The values are the flags in HELLO and CHALLENGE.
 */
export const enum Protection {
  None = 0,
  Encrypted = 1,
  /** Each frame is authenticated. See `frame_proofs.ts`. */
  Proved = 2,
}

/** Keys of the two directions of one connection, 32 bytes each. */
export interface DirectionKeys {
  readonly send: Uint8Array;
  readonly receive: Uint8Array;
}

/** The session keys of a connection. At most one of the two pairs is set. */
export interface ConnectionKeys {
  /** The encryption keys, or null if the link is not encrypted. */
  readonly encryption: DirectionKeys | null;
  /** The keys that authenticate unencrypted frames, or null if they are not used. */
  readonly proofs: DirectionKeys | null;
}

/** Derives the session keys for the end that has the given role. */
export function connectionKeys(
  key: Uint8Array,
  hello: Uint8Array,
  challenge: Uint8Array,
  role: "initiator" | "acceptor",
  protection: Protection,
): ConnectionKeys {
  const salt = createHash("sha256").update(hello).update(challenge).digest();
  const keyOf = (info: string) => new Uint8Array(hkdfSync("sha256", key, salt, info, 32));
  const other = role === "initiator" ? "acceptor" : "initiator";
  const both = (use: string) => ({
    send: keyOf(`${use} ${role}`),
    receive: keyOf(`${use} ${other}`),
  });
  return {
    encryption: protection === Protection.Encrypted ? both("bascule link 1 seal") : null,
    proofs: protection === Protection.Proved ? both("bascule link 6 prove") : null,
  };
}

/**
 * Computes a handshake proof. Its label prevents reuse in the other direction or for any other
 * purpose of the key.
 */
export function proofOf(
  key: Uint8Array,
  role: "initiator" | "acceptor",
  hello: Uint8Array,
  challenge: Uint8Array,
): Uint8Array {
  return createHmac("sha256", key)
    .update(`bascule link 1 ${role}\0`)
    .update(uint32(hello.length))
    .update(hello)
    .update(challenge)
    .digest();
}
