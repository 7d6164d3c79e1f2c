/** The state that the agent keeps for one guard and its cell. */
import type { Cell } from "./cell.ts";
import type { GuardProcess } from "./guard_process.ts";

/** One guarded period of a group, from its first start until it stops or the guard fires. */
export interface Life {
  readonly id: string;
  readonly cell: Cell;
  process: GuardProcess | null;
  /** Whether the runner has been told that the guard fired. */
  isFiringReported: boolean;
  /** The number of freezes and the frozen state, as last written to the event log. */
  freezes: number;
  frozen: boolean;
}
