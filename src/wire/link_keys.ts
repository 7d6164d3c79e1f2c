/** Derives the proofs and session keys of a replication link from the cluster key. */
import { createHash, createHmac, hkdfSync } from "node:crypto";
import { uint32 } from "./link_messages.ts";

/** What follows the challenge; the flags of HELLO and CHALLENGE. */
export const enum Protection {
  None = 0,
  Encrypted = 1,
  /** Each frame has a proof: frame_proofs.ts. */
  Proved = 2,
}

/** Keys of the two directions of one connection, 32 bytes each. */
export interface SealKeys {
  readonly send: Uint8Array;
  readonly receive: Uint8Array;
}

/** The keys of a connection, by their use; it has one at most. */
export interface ConnectionKeys {
  /** null: the link is not encrypted. */
  readonly seal: SealKeys | null;
  /** null: its frames have no proofs of their own. */
  readonly proofs: SealKeys | null;
}

/** Of the end with this role. */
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
    seal: protection === Protection.Encrypted ? both("bascule link 1 seal") : null,
    proofs: protection === Protection.Proved ? both("bascule link 6 prove") : null,
  };
}

/** Labels keep the two directions, and every other use of the key, apart. */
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
