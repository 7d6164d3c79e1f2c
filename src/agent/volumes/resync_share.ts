/** Divides the resync bandwidth of a node evenly among the volumes that are using it. */
import type { VolumeOrder, VolumeReport } from "../../volume/types.ts";

/** Tracks the volumes that are resyncing or verifying, and sets the rate limit of each. */
export class ResyncShare {
  readonly #most: number | null;
  readonly #order: (volume: string, order: VolumeOrder) => void;
  readonly #walking = new Set<string>();

  /** @param most the limit for the whole node in bytes per second, or null for no limit */
  constructor(most: number | null, order: (volume: string, order: VolumeOrder) => void) {
    this.#most = most;
    this.#order = order;
  }

  /** Updates the shares after a volume's report. `report` is null if its Worker has failed. */
  reported(volume: string, report: VolumeReport | null): void {
    if (this.#most === null) return;
    const walks = report?.role === "Primary" &&
      report.peers.some(({ resync, verify }) => resync !== undefined || verify !== undefined);
    if (walks === this.#walking.has(volume)) return;
    if (walks) this.#walking.add(volume);
    else this.#walking.delete(volume);
    const ceiling = Math.floor(this.#most / this.#walking.size);
    for (const one of this.#walking) this.#order(one, { type: "pace", ceiling });
  }
}
