/** Locks the off-site copy, and finds out whether this history may overwrite it. */
import { belongs, type Copy, type History } from "../../wire/copy_origin.ts";
import { BackupError } from "../patch.ts";
import type { OffsiteState } from "./state.ts";
import type { OffsiteSender } from "./update.ts";

/** The state of a locked copy. */
export interface Claim extends OffsiteState {
  /** Absent if the copy is incomplete or modified, or has been reset. */
  readonly own?: Copy;
  readonly history: History;
}

/**
 * Throws if the copy belongs to another history. `historyFor` is called under the lock, and so covers
 * the last update.
 */
export async function claimCopy(
  sender: OffsiteSender,
  volume: string,
  origin: NonNullable<OffsiteState["origin"]>,
  historyFor: (copy: Copy | undefined) => Promise<History>,
): Promise<Claim> {
  // Query the state separately, because the reply to `lock` shows neither a reset nor the snapshot
  // of a modified image.
  const before = await sender.state(volume);
  const state = await sender.lock(volume, origin);
  const snapshot = state.snapshot ?? (await sender.state(volume))?.snapshot;
  const wasReset = before?.origin === null && before.snapshot?.id === snapshot?.id;
  const copy = snapshot && !wasReset ? { lineage: origin.lineage, snapshot } : undefined;
  const history = await historyFor(copy);
  if (copy !== undefined && !belongs(copy, history)) {
    throw new BackupError(
      "the copy holds data that is not in the history of this volume, for example from before the " +
        "volume was created again or from the other side of a split brain. To OVERWRITE it with " +
        'the next update, run "bascule offsite reset" on its machine',
    );
  }
  return { ...state, history, ...(copy && state.snapshot && { own: copy }) };
}
