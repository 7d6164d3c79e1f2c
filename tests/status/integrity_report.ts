/** A replica that has met every kind of damage. */
import type { IntegrityReport } from "../../src/volume/integrity_types.ts";

export const INTEGRITY: IntegrityReport = {
  readErrors: 3,
  corruptBlocks: 1,
  repairedBlocks: 2,
  lastErrorAt: 1,
  failing: true,
  lost: [5, 6, 7, 8],
  disputed: [20, 2],
  unlisted: false,
  repairing: false,
  coveredBytes: 3 << 20,
  nextScrubAt: 1,
  overdue: true,
};
