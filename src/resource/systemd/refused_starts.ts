/** Repeats the starts that the guard has blocked, because systemd does not try them again. */

import { existsSync } from "node:fs";
import { boottimeMs } from "../../os/clock.ts";
import type { ResourceContext } from "../kind.ts";
import { startBlockPath } from "./drop_in.ts";
import { isDown, showUnit, systemctl, type UnitState } from "./systemctl.ts";

/** Examines each unit of a resource once after every expiry of the lease. */
export class RefusedStarts {
  readonly #context: ResourceContext;
  readonly #examinedAt = new Map<string, number>();

  constructor(context: ResourceContext) {
    this.#context = context;
  }

  /** Disregards what has happened to the unit so far. */
  reset(unit: string): void {
    this.#examinedAt.set(unit, boottimeMs());
  }

  /** Starts the refused units if the lease is back. After a rejection, the next call continues. */
  async repeat(units: Iterable<string>, signal: AbortSignal): Promise<void> {
    const { guard, log } = this.#context;
    for (const unit of units) {
      const now = boottimeMs();
      if (!guard?.lapsedSince(this.#examinedAt.get(unit) ?? now)) continue;
      if (existsSync(startBlockPath(unit))) return;
      const state = await showUnit(unit, signal);
      if (guard.lapsedSince(now)) return;
      // The refusal may still be in progress.
      if (/^(de)?activating$/.test(state.ActiveState)) continue;
      if (wasRefused(state)) {
        log("info", `Starting ${unit}, which could not start while the group had no lease`);
        await systemctl(["start", "--no-block", "--job-mode=fail", "--", unit], signal);
      }
      this.#examinedAt.set(unit, now);
    }
  }
}

function wasRefused(state: UnitState): boolean {
  const failedAssertion = state.AssertResult === "no" && Number(state.AssertTimestampMonotonic) > 0;
  return isDown(state) && (failedAssertion || state.Result === "exec-condition");
}
