/** Determines how an agent must restart to apply pushed changes. */
import type { ChangeSubject } from "./change.ts";

/** Whether the restarted agent may be unable to adopt the running group after this change. */
function preventsAdoption({ kind, section, key }: ChangeSubject): boolean {
  return section === "groups" &&
    (kind === "removed" || key === "resources" || key === "candidates");
}

/** How an agent must restart for these changes. The push and the status both advise this. */
export function restartKind(
  quorum: string,
  changes: readonly ChangeSubject[],
): "in-place" | "switchover" {
  return quorum !== "majority" || changes.some(preventsAdoption) ? "switchover" : "in-place";
}
