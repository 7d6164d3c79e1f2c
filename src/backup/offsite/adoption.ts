/** Recognizes the image of an off-site copy when it is adopted as a replica. */
import type { OffsiteImage } from "../../disk/adoption.ts";
import { readState, writeState } from "./state.ts";
import { BackupError } from "../patch.ts";

/** Returns null unless the state of an off-site copy lies beside this disk. */
export function offsiteImageAt(disk: string): OffsiteImage | null {
  const path = disk.replace(/\.img$/, ".state");
  try {
    const state = path === disk ? null : readState(path);
    return state && {
      size: state.snapshot?.size ?? 0,
      finished: state.finished,
      unused: state.unused === true,
      markUsed() {
        const { uid, gid } = Deno.statSync(path);
        writeState(path, { ...state, unused: false });
        // Preserve the owner, so that the receiving user can resume updates after a recovery drill.
        if (Deno.uid() === 0) Deno.chownSync(path, uid, gid);
      },
    };
  } catch (error) {
    // The file may belong to another program. A damaged one must not prevent a recovery either.
    if (error instanceof BackupError) return null;
    throw error;
  }
}
