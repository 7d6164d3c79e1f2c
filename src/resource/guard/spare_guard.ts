/** A guard that is started ahead of a likely failover or switchover, and guards nothing yet. */
import { boottimeMs } from "../../os/clock.ts";
import { type Cell, DISMISSED, SPARE } from "./cell.ts";
import { GuardProcess } from "./guard_process.ts";

/** An unused guard is dismissed after this many milliseconds. */
const KEPT_MS = 3_000;

export class SpareGuard {
  readonly cell: Cell;
  readonly process: GuardProcess;
  readonly #expires = boottimeMs() + KEPT_MS;
  readonly #timer = setTimeout(() => this.dismiss(), KEPT_MS);
  #isSpare = true;

  constructor(program: string, cell: Cell) {
    this.cell = cell;
    cell.storeForSuccessor("epoch", SPARE);
    // Without a deadline in the future, the guard would freeze the empty cgroup.
    cell.renew(this.#expires + KEPT_MS, this.#expires + KEPT_MS);
    this.process = new GuardProcess(program, cell);
    void this.process.ended.then(() => this.dismiss());
  }

  get isUsable(): boolean {
    return this.#isSpare && boottimeMs() < this.#expires;
  }

  /** Hands the guard to the caller, who must write the lease to the cell before any start. */
  use(): void {
    this.#isSpare = false;
    clearTimeout(this.#timer);
    this.cell.storeForSuccessor("epoch", 0);
  }

  /** Ends the guard, unless it is in use. */
  dismiss(): void {
    if (!this.#isSpare) return;
    this.#isSpare = false;
    clearTimeout(this.#timer);
    this.cell.setEnd(DISMISSED);
    this.process.wake();
    this.cell.remove();
  }
}
