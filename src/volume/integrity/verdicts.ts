/** Decides what to do with each block of a chunk that both replicas have read. */
import { combinedSum } from "../disk/seals.ts";

/** One of the two replicas, from the view of the Primary. */
export type Side = "own" | "peer";

/** What the replicas have returned for one block. */
export interface Finding {
  /** The checksum of the local copy, or null if that copy is unreadable or void. */
  readonly own: number | null;
  /** The same for the peer. It is undefined if the peer is absent or has missed a write. */
  readonly peer: number | null | undefined;
  /** Whether both copies have the same bytes. */
  readonly isEqual: boolean;
  readonly wasDisputed: boolean;
}

/** `alone` means that the local copy is readable, and that there is nothing to compare it with. */
export type Verdict =
  | { readonly is: "intact" | "alone" | "lost" | "disputed" }
  | { readonly is: "proven" | "chosen"; readonly right: Side };

/**
 * Up to this many differing blocks of a chunk may be wrong on either side. Each further block would
 * double the chance that a wrong combination matches the checksum.
 */
const MOST_MIXED = 8;

/** `seal` is the checksum that both replicas have recorded. Evidence overrides `choice`. */
export function judge(
  findings: readonly Finding[],
  seal: number | null,
  choice: (index: number) => Side | null,
): Verdict[] {
  const isSealed = seal !== null && findings.every(({ own, peer }) => (own ?? peer) != null);
  const proof = isSealed ? sealedSides(findings, seal) : null;
  return findings.map((finding, index): Verdict => {
    const { own, peer, isEqual, wasDisputed } = finding;
    if (own === null && peer == null) return { is: "lost" };
    if (peer === undefined) return { is: "alone" };
    if (isEqual) return { is: "intact" };
    if (proof !== null) return { is: "proven", right: proof[index]! };
    // The only readable copy is used unless there is a reason to doubt it.
    if ((own === null || peer === null) && !isSealed && !wasDisputed) {
      return { is: "proven", right: own === null ? "peer" : "own" };
    }
    const right = choice(index);
    return right !== null && finding[right] !== null ? { is: "chosen", right } : { is: "disputed" };
  });
}

/** The side of each block in the only combination that matches the seal, or null. */
export function sealedSides(findings: readonly Finding[], seal: number): Side[] | null {
  const open = findings.filter(({ own, peer, isEqual }) =>
    own !== null && peer != null && !isEqual
  );
  const all = 2 ** open.length;
  const masks = open.length > MOST_MIXED ? [0, all - 1] : Array.from({ length: all }, (_, i) => i);
  const matches = masks.map((mask) =>
    findings.map((finding): Side => {
      const bit = open.indexOf(finding);
      return (bit < 0 ? finding.own === null : mask >> bit & 1) ? "peer" : "own";
    })
  ).filter((sides) =>
    combinedSum(Uint32Array.from(findings, (finding, i) => finding[sides[i]!]!)) === seal
  );
  return matches.length === 1 ? matches[0]! : null;
}
