/** The interface between the groups of a node and the rest of its agent. */
import type { ClusterEvent } from "../../protocol/events.ts";
import type { LogEvent } from "../../protocol/messages.ts";
import type { Starter } from "../../resource/resource_processes.ts";
import type { ResourceConfig } from "../../config/types.ts";
import type { ClientConnections, ResourceWork } from "../../resource/runner/group_ports.ts";
import type { VolumePorts } from "./volume_control.ts";

export interface GroupsPorts extends VolumePorts {
  /**
   * Disconnects the kernel devices that the previous agent process left, except those of the
   * `spared` volumes.
   */
  sweepDevices(spared: readonly string[]): Promise<void>;
  /** See `ResourceContext.vacate`. */
  vacate(address: string): Promise<() => void>;
  connections?(group: string, starter: Starter): ClientConnections;
  /** See `ResourceContext.runsElsewhere`. */
  runsElsewhere?(group: string): boolean;
  /** See `ResourceContext.canFailOver`. */
  canFailOver?(group: string): boolean;
  /** See `ResourceContext.providers`. */
  providers?(group: string): readonly ResourceConfig[];
  /**
   * Resets this machine because the resources `left` did not stop. Resolves only if the reset
   * fails.
   */
  selfFence(group: string, left: string): Promise<void>;
  /** See `GroupCallbacks.work`. */
  work?(group: string, work: ResourceWork): void;
  /** Passes an event to the cluster core. */
  event(event: ClusterEvent): void;
  /** Writes an event to the process log and the event log. */
  note(note: LogEvent): void;
}
