/** The state of an administrator's command while it is in progress. */
import type { RegisterName } from "../../protocol/messages.ts";
import type { OperatorCommand } from "../../protocol/operator_command.ts";
import type { Group } from "./group_state.ts";
import type { Change } from "./register_state.ts";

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
  /** It is given up then. */
  readonly deadline: number;
  /** For `move`: where to, once that is settled. For `unmove`: where the group was moved to. */
  target: string | null;
  /**
   * For `move`, `push` and `standby`: its record was seen. What differs from then on was asked for later.
   * For `promote` and `forceQuorum`: it has written the records of a new era.
   */
  recorded: boolean;
  /** For `standby`: groups that the node had when it was recorded. */
  emptied: readonly Group[] | null;
  /** A change of a record was proposed: it may come into force whatever is answered. */
  proposed: boolean;
  /** For `maintenance off`: every owner has responded, and is now asked to enforce its leases. */
  endsMaintenance: boolean;
  /** Since when no majority is heard; null: one is. */
  noQuorumSince: number | null;
  /** For `stop` and `start`: when a node last had the group, or could take it. */
  hopeAt: number;
  /** For `cleanup`: the count that its record must reach. */
  cleanups: number | null;
  /** The register that it is about to change; null: it waits for others, or for a read. */
  wants: RegisterName | null;
  /** What it waits for, where it can say so. */
  waitsFor: string | null;
  /** For `promote`: the lineage that its record must have. */
  lineage: string | null;
  /** For `promote`: when the replicas were last told of the new era, and their answers by volume. */
  readonly announcement: {
    at: number;
    readonly confirmed: Map<string, { readonly generation: string; readonly at: number }>;
  };
}

/** What a command needs next. */
export type Progress =
  | { readonly done: true; readonly error?: string }
  | { readonly register: RegisterName; readonly change: Change }
  | "waiting";
