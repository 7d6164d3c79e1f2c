/** The Secondary's descriptions of its replica, at the start of a session and during it. */
import type { ControlMessage } from "../../wire/link_frames.ts";
import type { VolumeContext } from "../context.ts";
import { statedAudit } from "../history/differences.ts";
import { consentOf } from "./hello_check.ts";

/** Returns the reply to HELLO. */
export function welcomeOf(context: VolumeContext, session: number): ControlMessage {
  const own = context.superblock.value;
  return {
    type: "WELCOME",
    epoch: own.epoch,
    lineage: own.lineage,
    replicaId: own.replicaId,
    generations: own.generations,
    dirtyBlocks: context.bitmap.count,
    storage: own.storage,
    inconsistent: own.inconsistent,
    unclean: own.unclean,
    blank: own.blank !== "no",
    lastWrite: context.lastWrite,
    primarySince: own.primarySince ?? 0,
    ...(!context.init.volatileCache && { writesThrough: true }),
    ...consentOf(context),
    ...(own.mark !== undefined && { mark: own.mark }),
    ...statedAudit(context),
    ...(!context.damage.isEmpty && { damage: context.damage.value }),
    session,
  };
}

/** Returns the reply to PING. */
export function pongOf({ io }: VolumeContext, session: number): ControlMessage {
  return { type: "PONG", session, diskWork: io.diskWork() };
}
