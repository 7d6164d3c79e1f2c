/** The attachments of a shared volume, as `bascule volume status` shows them. */
import type { VolumeStatus } from "../../status/types.ts";
import { formatTable } from "../base/output.ts";

/** The lines for the status that `node` has reported. A volume that is not shared has none. */
export function attachmentLines({ name, shared }: VolumeStatus, node: string): string[] {
  if (shared === undefined) return [];
  const { primary, attachments } = shared;
  const where = primary === null ? "it has no Primary" : `its Primary is on ${primary}`;
  const hint = primary === null || primary === node ? "" : ", which lists all attachments";
  const rows = attachments.map(({ group, node, epoch, state, waiting, protection, reason }) => [
    group,
    node,
    epoch === 0 ? "read-only" : String(epoch),
    String(waiting ?? "-"),
    protection ?? "-",
    reason === undefined ? state : `${state} (${reason})`,
  ]);
  const header = ["GROUP", "NODE", "EPOCH", "WAITING", "LINK", "ATTACHMENT"];
  const table = rows.length === 0 ? [] : formatTable(header, rows);
  return ["", `volume ${name} is shared, and ${where}${hint}`, ...table];
}
