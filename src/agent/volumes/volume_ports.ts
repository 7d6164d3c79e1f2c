/** The interfaces between the agent and its volumes. */
import type { ClusterEvent } from "../../protocol/events.ts";
import type { Note } from "../../protocol/messages.ts";
import type { ClusterKeys } from "../../config/secrets/key_file.ts";
import type { Config } from "../../config/types.ts";
import type { VolumeAsk, VolumeReport } from "../../volume/types.ts";
import type { AttachmentEvent } from "../../protocol/shared.ts";

/** What the volumes tell the agent. */
export interface VolumeEvents {
  /** The state of a replica changed. */
  report(volume: string, report: VolumeReport): void;
  /** `shrink`, `grow` and `minted` go to the cluster core. */
  ask(volume: string, ask: VolumeAsk): void;
  /** A relay reports to the cluster core. */
  attachment(event: AttachmentEvent): void;
  /** One line for the log and the journal. */
  note(note: Note): void;
}

/** Facts of this node that every volume needs. */
export interface VolumesInit {
  readonly config: Config;
  readonly node: string;
  /** The cluster's keys, with the one that seals for a node. */
  keys(node: string): ClusterKeys;
  readonly bootId: string;
}

/** Returns the events that pass what the volumes report and ask for to the cluster core. */
export function volumeEvents(
  dispatch: (event: ClusterEvent) => void,
  note: (note: Note) => void,
): VolumeEvents {
  return {
    report: (volume, report) => dispatch({ type: "replica", volume, report }),
    ask: (volume, ask) => {
      if (ask.type === "minted" || ask.type === "shrink" || ask.type === "grow") {
        dispatch({ ...ask, volume });
      }
    },
    attachment: dispatch,
    note,
  };
}
