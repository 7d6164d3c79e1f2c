/** Explains why a volume cannot be opened. */
import { errorMessage } from "../base/errors.ts";
import { withoutVolume } from "../base/phrases.ts";
import { DiskError } from "../disk/disk.ts";
import type { Volume } from "../volume/volume.ts";

/**
 * Calls `open`, and converts its errors to a `DiskError` without the volume's name, so that they
 * are shown to the operator without a stack trace.
 */
export function openOrExplain(volume: string, open: () => Volume): Volume {
  try {
    return open();
  } catch (error) {
    throw new DiskError(withoutVolume(volume, errorMessage(error)), { cause: error });
  }
}
