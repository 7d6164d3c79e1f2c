/** The settings of an export, and the description that its clients receive. */
import { BASCULE_DIRTY, BASE_ALLOCATION, MAX_PAYLOAD, type NbdExport } from "../../nbd/mod.ts";
import type { ExportInit } from "../control/messages.ts";

/**
 * The settings of an export. Its capabilities must not depend on the local disk, because QEMU
 * aborts if the node to which it reconnects lacks FAST_ZERO or requires larger blocks.
 */
export interface ExportSettings extends ExportInit {
  readonly name: string;
  readonly size: number;
  readonly rotational: boolean;
  /** Whether the volume has a second replica. */
  readonly replicated: boolean;
}

/** Describes an export for the NBD handshake. */
export function exportEntry(settings: ExportSettings): NbdExport {
  return {
    name: settings.name,
    description: `bascule volume ${settings.name}`,
    size: settings.size,
    readOnly: false,
    rotational: settings.rotational,
    flush: true,
    fua: true,
    trim: true,
    writeZeroes: true,
    fastZero: true,
    cache: true,
    multiConn: true,
    minimumBlock: 1,
    preferredBlock: 4096,
    maximumPayload: MAX_PAYLOAD,
    contexts: settings.replicated ? [BASE_ALLOCATION, BASCULE_DIRTY] : [BASE_ALLOCATION],
  };
}
