/** Names the temporary and backup files that accompany a replaced file. */
import { basename, dirname, join } from "node:path";

/** The file is hidden, so that it is not mistaken for another init script or resource agent. */
export function siblingPath(realPath: string, what: "new" | "undo" | "old"): string {
  return join(dirname(realPath), `.${basename(realPath)}.bascule-${what}`);
}
