/** Decides what to do with each block of a chunk that both replicas have read. */
import { combinedSum } from "../disk/seals.ts";

/** One of the two replicas, from the view of the Primary. */
export type Side = "own" | "peer";

/** What the replicas have returned for one block. */
export interface Finding {
  /** The checksum of the local copy, or null if that copy is unreadable or void. */
  readonly own: number | null;
  /** The same for the peer. It is undefined if the peer is absent or may have missed a write. */
  readonly peer: number | null | undefined;
  /** The peer's copy even if it may have missed a write. Only a seal can make it usable. */
  readonly spare: number | null;
  /** Whether both copies have the same bytes. */
  readonly isEqual: boolean;
  readonly wasDisputed: boolean;
  /** The local copy has contradicted a seal, which a write elsewhere may have removed since. */
  readonly wasMismatched: boolean;
}

/** `alone` means that the local copy is readable, and that there is nothing to compare it with. */
export type Ruling =
  | { readonly is: "intact" | "alone" | "lost" | "disputed" }
  | { readonly is: "proven" | "chosen"; readonly right: Side };

/** How an administrator has chosen a side, which determines what happens if a seal disagrees. */
export const enum Weight {
  /** By `verify_repair`. The seal decides. */
  Setting,
  /** For one scrub, before the differences were known. The block is disputed. */
  Request,
  /** For the listed blocks. The choice decides. */
  Order,
}

/** The version of each block that an administrator wants. */
export interface Choice {
  side(block: number): Side | null;
  readonly weight: Weight;
}

/** What a valid seal shows about a chunk. */
export interface Evidence {
  /** The side of each block in the only combination of the copies that matches, or null. */
  readonly proof: readonly Side[] | null;
  /** Every block has a current copy, and no combination matches. */
  readonly isContradicted: boolean;
  /** Whether the peer has the same seal. */
  readonly isShared: boolean;
  /** Whether readable blocks of the local replica may be replaced without asking. */
  readonly mayReplaceOwn: boolean;
}

/**
 * Up to this many differing blocks of a chunk may be wrong on either side. Each further block would
 * double the chance that a wrong combination matches the checksum.
 */
const MOST_MIXED = 8;

/** `first` is the block of the first finding. */
export function judge(
  findings: readonly Finding[],
  evidence: Evidence | null,
  choice: Choice,
  first: number,
): Ruling[] {
  return findings.map((finding, index): Ruling => {
    const { own, peer, isEqual, wasDisputed, wasMismatched } = finding;
    const [proven, wanted] = [evidence?.proof?.[index], choice.side(first + index)];
    if (proven !== "peer" && own === null && peer == null) return { is: "lost" };
    if (proven !== "peer" && peer === undefined) return { is: "alone" };
    if (isEqual) return { is: "intact" };
    if (own === null || peer === null) {
      // The only readable copy is used unless there is a reason to doubt it.
      if (proven || !evidence?.isContradicted && !wasDisputed) {
        return { is: "proven", right: own === null ? "peer" : "own" };
      }
      // A peer without the seal may have a write that an old copy of the local disk lacks.
    } else if (proven === "peer" || proven && evidence!.isShared) {
      const isOpposed = choice.weight !== Weight.Setting && wanted !== null && wanted !== proven;
      const isSpared = proven === "peer" && !evidence!.mayReplaceOwn;
      if (!wasDisputed && !isOpposed && !isSpared) return { is: "proven", right: proven };
      const isOverruled = wasDisputed && choice.weight === Weight.Order;
      if (wanted !== proven && !isOverruled) return { is: "disputed" };
    }
    const isRefuted = proven !== wanted && (evidence !== null || wasMismatched);
    if (isRefuted && choice.weight !== Weight.Order) return { is: "disputed" };
    const isUsable = wanted !== null && finding[wanted] !== null;
    return isUsable ? { is: "chosen", right: wanted } : { is: "disputed" };
  });
}

/** Tries the combinations of the copies against the checksum of their chunk. */
export function weigh(
  findings: readonly Finding[],
  seal: number,
): Pick<Evidence, "proof" | "isContradicted"> {
  if (findings.some(({ own, spare }) => (own ?? spare) === null)) {
    return { proof: null, isContradicted: false };
  }
  const open = findings.filter(({ own, spare, isEqual }) =>
    own !== null && spare !== null && !isEqual
  );
  const all = 2 ** open.length;
  const masks = open.length > MOST_MIXED ? [0, all - 1] : Array.from({ length: all }, (_, i) => i);
  const matches = masks.map((mask) =>
    findings.map((finding): Side => {
      const bit = open.indexOf(finding);
      return (bit < 0 ? finding.own === null : mask >> bit & 1) ? "peer" : "own";
    })
  ).filter((sides) => {
    const sums = findings.map(({ own, spare }, i) => sides[i] === "own" ? own! : spare!);
    return combinedSum(Uint32Array.from(sums)) === seal;
  });
  return {
    proof: matches.length === 1 ? matches[0]! : null,
    isContradicted: matches.length === 0 &&
      findings.every(({ own, peer }) => (own ?? peer) != null),
  };
}
