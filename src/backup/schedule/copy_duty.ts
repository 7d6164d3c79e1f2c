/**
 * Decides which node makes the scheduled copies of a volume. The active node makes them unless the
 * passive node is in sync, is online, and reports no problem with them. The passive node keeps
 * trying, and the lock of the destination prevents two copies at once.
 */
import type { CopyKind } from "../../snapshot/names.ts";
import { MAX_SENT } from "../../status/health/findings.ts";
import type { NodeStatus } from "../../status/types.ts";
import type { VolumeReport } from "../../volume/types.ts";

/** A `second` node gives the other one a head start, so that it can show that it works again. */
export type Duty = "first" | "second" | "none";

/** The duty of the node whose replica has made `report`. */
export function dutyOf(
  { volume, kind }: { readonly volume: string; readonly kind: CopyKind },
  report: VolumeReport | null,
  nodes: readonly NodeStatus[],
): Duty {
  if (report?.store === undefined) return "none";
  const { role, disk, frozen, store: { failure, peer }, peers: [other] } = report;
  // The passive node takes no snapshots while its replica is known to differ.
  if (report.differs) return role === "Primary" && !frozen ? "first" : "none";
  if (role === "Secondary") {
    return disk === "UpToDate" && peer !== undefined && failure === undefined ? "first" : "none";
  }
  if (frozen) return "none";
  if (other?.disk !== "UpToDate" || peer === undefined || peer.failure !== undefined) {
    return "first";
  }
  const { state, findings = [] } = nodes.find(({ name }) => name === other.node) ?? {};
  const codes = [`${kind}-failed`, `${kind}-overdue`];
  const isFailing = findings.some(({ code, name }) => name === volume && codes.includes(code));
  // A full heartbeat may have had no room for the failure.
  return isFailing || state === "offline" || findings.length >= MAX_SENT ? "second" : "none";
}
