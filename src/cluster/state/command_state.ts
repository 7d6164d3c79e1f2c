/** The state of an administrator's command while it is in progress. */
import type { RegisterName } from "../../protocol/messages.ts";
import type { OperatorCommand } from "../../protocol/operator_command.ts";
import type { Group } from "./group_state.ts";
import type { Change } from "./register_state.ts";

/** The move of one group by a command. */
export interface Leg {
  readonly name: string;
  readonly from: string;
  readonly to: string;
  /** The target of an earlier `move`, which applies again if the group returns. */
  readonly wanted: string | undefined;
}

/** The moves that a command has caused. See `operator/switchover.ts`. */
export interface Switchover {
  readonly legs: readonly Leg[];
  /** The last time at which each of the groups had a node, or was about to get one. */
  hopeAt: number;
  /** Why the command is taking its change back, or null. */
  failure: string | null;
}

/** A command that is not answered yet. */
export interface PendingCommand {
  readonly id: number;
  /**
   * The ID of the pending command that this one repeats, or else its own. A client repeats a command to
   * keep waiting for it, which must not repeat a live migration that has failed in the meantime.
   */
  readonly firstId: number;
  readonly command: OperatorCommand;
  readonly at: number;
  /** The time at which the command times out. */
  readonly deadline: number;
  /** For `move`, the target node once it has been selected. For `unmove`, the target to remove. */
  target: string | null;
  /**
   * The command's change has appeared in the record, so any later difference comes from a later
   * command. For `promote` and `forceQuorum`, the records of the new era have been written.
   */
  recorded: boolean;
  /** For `standby`, the groups that the node owned when the change was recorded. */
  emptied: readonly Group[] | null;
  /** For `move` and `standby` without `force`, the groups that return if they cannot start. */
  switchover: Switchover;
  /** A change has been proposed, so it may take effect even if the command reports a failure. */
  proposed: boolean;
  /** For `maintenance off`: every owner has responded, and is now asked to enforce its leases. */
  endsMaintenance: boolean;
  /** The time since which the command has been waiting for a quorum, or null. */
  noQuorumSince: number | null;
  /** For `stop` and `start`, the last time at which a node owned the group or could take it. */
  hopeAt: number;
  /** For `cleanup`, the value that the record's `cleanups` counter must reach. */
  cleanups: number | null;
  /**
   * The register that the command is about to change, or null while it waits for a read or for
   * other nodes.
   */
  wants: RegisterName | null;
  /** A description of what the command is waiting for, if one is available. */
  waitsFor: string | null;
  /** For `promote`, the new lineage that the group's record must get. */
  lineage: string | null;
  /** For `promote`: when the replicas were last told of the new era, and their answers by volume. */
  readonly announcement: {
    at: number;
    readonly confirmed: Map<string, { readonly generation: string; readonly at: number }>;
  };
}

/** The next step of a command: finish, propose a change, or wait. */
export type Progress =
  | { readonly done: true; readonly error?: string }
  | { readonly register: RegisterName; readonly change: Change }
  | "waiting";
