/** Lets the snapshot layer keep the Secondary's data before a resync overwrites it. */
import type { ControlMessage } from "../../wire/link_frames.ts";
import type { VolumeContext } from "../context.ts";
import { expectRepair } from "../history/differences.ts";

/** The announcement of a resync. */
export type Sync = Extract<ControlMessage, { type: "SYNC" }>;

/**
 * Calls `proceed` unless the connection ends first. `isReady` is true if the session already
 * carries data.
 */
export function prepareSync(
  context: VolumeContext,
  { audit, inconsistent, blocks }: Sync,
  isReady: boolean,
  isConnected: () => boolean,
  proceed: () => void,
): void {
  const repairs = expectRepair(context, audit) && blocks > 0;
  const { io: { layer }, superblock: { value: own } } = context;
  if (layer === undefined || own.inconsistent || own.blank !== "no") return proceed();
  const resync = () => {
    if (!inconsistent) proceed();
    else layer.beforeResync(own.discard === true, () => isConnected() && proceed());
  };
  if (repairs && !isReady) return layer.beforeRepair(() => isConnected() && resync());
  // Within a session the Primary does not wait, but the cut has its place ahead of the writes.
  if (repairs) layer.beforeRepair(() => {});
  resync();
}
