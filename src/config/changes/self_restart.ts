/** Determines how an agent must restart to apply pushed changes. */
import type { ChangeSubject } from "./change.ts";

/** Whether nodes can apply the change in any order, without affecting a running group. */
function isHarmless({ kind, section, key }: ChangeSubject): boolean {
  if (section === "volumes") return kind === "added" || key === "export";
  return section === "groups" && kind === "added";
}

/** Whether the restarted agent could not adopt the running group after this change. */
function preventsAdoption({ kind, section, key }: ChangeSubject): boolean {
  return section === "groups" &&
    (kind === "removed" || key === "resources" || key === "candidates");
}

/** Whether agents restart in place automatically for these changes, which all require a restart. */
export function restartsItself(changes: readonly ChangeSubject[]): boolean {
  return changes.length > 0 && changes.every(isHarmless);
}

/** How an agent must restart for these changes. The push and the status both advise this. */
export function restartKind(
  quorum: string,
  changes: readonly ChangeSubject[],
): "automatic" | "in-place" | "switchover" {
  if (quorum !== "majority" || changes.some(preventsAdoption)) return "switchover";
  return restartsItself(changes) ? "automatic" : "in-place";
}
