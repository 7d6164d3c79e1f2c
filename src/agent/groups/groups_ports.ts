/** The interface between the groups of a node and the rest of its agent. */
import type { ClusterEvent } from "../../protocol/events.ts";
import type { Note } from "../../protocol/messages.ts";
import type { VolumePorts } from "./volume_control.ts";

/** What groups need of the agent. */
export interface GroupsPorts extends VolumePorts {
  /** Disconnects kernel devices of an earlier run, but those of these volumes. */
  sweepDevices(spared: readonly string[]): Promise<void>;
  /** See `ResourceContext.vacate`. */
  vacate(address: string): Promise<() => void>;
  /** See `ResourceContext.runsElsewhere`. */
  runsElsewhere?(group: string): boolean;
  /** Has this machine reset, for what did not stop; resolves only if that does not happen. */
  selfFence(group: string, left: string): Promise<void>;
  /** To the cluster core. */
  event(event: ClusterEvent): void;
  /** One line for the log and the journal. */
  note(note: Note): void;
}
