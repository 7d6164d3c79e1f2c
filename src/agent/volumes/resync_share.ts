/** Divides the resync bandwidth of a node evenly among the volumes that are using it. */
import type { ReplicaCommand, VolumeReport } from "../../volume/types.ts";

/** Tracks the volumes that are resyncing or verifying, and sets the rate limit of each. */
export class ResyncShare {
  #maxRate: number | null;
  readonly #order: (volume: string, order: ReplicaCommand) => void;
  readonly #resyncing = new Set<string>();

  /** @param most the limit for the whole node in bytes per second, or null for no limit */
  constructor(most: number | null, order: (volume: string, order: ReplicaCommand) => void) {
    this.#maxRate = most;
    this.#order = order;
  }

  /** Updates the shares after a volume's report. `report` is null if its Worker has failed. */
  reported(volume: string, report: VolumeReport | null): void {
    const walks = report?.role === "Primary" &&
      report.peers.some(({ resync, verify }) => resync !== undefined || verify !== undefined);
    if (walks === this.#resyncing.has(volume)) return;
    if (walks) this.#resyncing.add(volume);
    else this.#resyncing.delete(volume);
    if (this.#maxRate !== null) this.#divide(this.#maxRate);
  }

  /** Applies a new limit to these volumes, which are all volumes of the node. */
  follow(most: number | null, volumes: Iterable<string>): void {
    if (most === this.#maxRate) return;
    this.#maxRate = most;
    if (most !== null) return this.#divide(most);
    for (const one of volumes) this.#order(one, { type: "pace", ceiling: null });
  }

  #divide(most: number): void {
    const ceiling = Math.floor(most / this.#resyncing.size);
    for (const one of this.#resyncing) this.#order(one, { type: "pace", ceiling });
  }
}
