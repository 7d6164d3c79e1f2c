/** The state that the agent keeps for one guard and its cell. */
import type { Cell } from "./cell.ts";
import type { GuardProcess } from "./guard_process.ts";

/** From the first start to the stop, or until the guard has fired. */
export interface Life {
  readonly id: string;
  readonly cell: Cell;
  process: GuardProcess | null;
  /** The runner knows that it has fired. */
  told: boolean;
  /** What the journal knows. */
  freezes: number;
  frozen: boolean;
}
