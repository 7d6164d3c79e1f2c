/** How a resource finds out in advance that its start on this machine would be refused. */
import { providesVolume } from "../config/ties/shared.ts";
import type { ResourceConfig } from "../config/types.ts";

/** The resources that a group starts before the one in question. */
export type Earlier = readonly ResourceConfig[];

/** Every kind of resource implements this. The forecast, a push and `check` all use it. */
export interface Preflight {
  /**
   * Rejects with the reason and the fix if a start would be refused. It calls the same checks as
   * the start, except for those that depend on something that the resources `before` may provide.
   *
   * It is called about once a minute on a new instance that is never started, also while the group
   * runs on this node. It must change nothing and must not touch the group's file systems. A
   * rejection after the signal was aborted is ignored, because a slow daemon may still work.
   */
  preflight(before: Earlier, signal: AbortSignal): Promise<void> | void;
}

/** The directories whose programs come from the system and not from a script of a group. */
const SYSTEM = /^\/(usr|bin|sbin|etc|opt)\//;

/** A service may mount a file system or create an interface for the resources after it. */
export function mayBringAnything({ kind }: ResourceConfig): boolean {
  return !providesVolume(kind) && kind !== "mount" && kind !== "ip" && kind !== "route";
}

/** Whether a path may appear only when the resources `before` have started. */
export function mayAppear(path: string, before: Earlier): boolean {
  return before.some((one) =>
    one.kind === "mount"
      ? `${path}/`.startsWith(`${one.path}/`)
      : mayBringAnything(one) && !SYSTEM.test(path)
  );
}
