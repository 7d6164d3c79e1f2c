/** Connects the resync, the verification and the healer to the Primary's end of the link. */
import type { WalksHost } from "../copying/walks.ts";
import type { Healer, HealerHost } from "../integrity/healer.ts";
import type { ActivityLog } from "../requests/activity_log.ts";
import type { Requests } from "../requests/client_queue.ts";
import type { SourceLink } from "./source_link.ts";

export function healerHost(
  source: SourceLink,
  requests: Requests,
  isActive: () => boolean,
): HealerHost {
  return {
    session: () => source.streaming ? source.session : 0,
    isActive,
    isPeerInSync: () => source.isPeerInSync,
    sendAudit: () => source.recordChanged(),
    unblocked: (op) => requests.unblocked(op),
  };
}

export function walksHost(
  source: SourceLink,
  requests: Requests,
  log: ActivityLog,
  healer: Healer,
): WalksHost {
  return {
    sendFrame: (op, kind, flags, head) => source.sendFrame(op, kind, flags, head),
    send: (op) => source.send(op),
    resynced: () => source.resynced(),
    unblocked: (op) => requests.unblocked(op),
    get verifiable() {
      return source.verifiable;
    },
    recordChanged: () => source.recordChanged(),
    healer,
    sendSeal: (extent, sums, blocks) =>
      source.sendControl({
        type: "SEAL",
        session: source.session,
        extent,
        sums: [...sums],
        blocks,
      }),
    retire: (extent) => log.retire(extent),
  };
}
