/** The interfaces between the agent and its volumes. */
import type { ClusterEvent } from "../../protocol/events.ts";
import type { LogEvent } from "../../protocol/messages.ts";
import type { ClusterKeys } from "../../config/secrets/key_file.ts";
import type { Config } from "../../config/types.ts";
import type { VolumeMessage, VolumeReport } from "../../volume/types.ts";
import type { AttachmentEvent } from "../../protocol/shared.ts";
import type { ConnectionEnds } from "../../os/net/sockets.ts";

/** The callbacks from the volumes to the agent. */
export interface VolumeEvents {
  /** Called when the state of a replica changes. */
  report(volume: string, report: VolumeReport): void;
  /**
   * Handles a request from a volume. `shrink`, `grow` and `minted` are passed to the cluster core.
   */
  ask(volume: string, ask: VolumeMessage): void;
  /** These clients of an export do not know that their connections have ended. */
  orphaned(clients: readonly ConnectionEnds[]): void;
  /** A relay reports to the cluster core. */
  attachment(event: AttachmentEvent): void;
  /** Writes an event to the process log and the event log. */
  note(note: LogEvent): void;
}

/** The information about this node that every volume needs. */
export interface VolumesInit {
  readonly config: Config;
  readonly node: string;
  /** Returns the cluster's keys. The active key is the one that signs messages for `node`. */
  keys(node: string): ClusterKeys;
  readonly bootId: string;
}

/** Returns the events that pass what the volumes report and ask for to the cluster core. */
export function volumeEvents(
  dispatch: (event: ClusterEvent) => void,
  note: (note: LogEvent) => void,
  connections: { notify(clients: readonly ConnectionEnds[]): void },
): VolumeEvents {
  return {
    report: (volume, report) => dispatch({ type: "replica", volume, report }),
    ask: (volume, ask) => {
      if (ask.type === "minted" || ask.type === "shrink" || ask.type === "grow") {
        dispatch({ ...ask, volume });
      }
    },
    orphaned: (clients) => connections.notify(clients),
    attachment: dispatch,
    note,
  };
}
