/** Tracks operator commands for local volumes until the data plane replies. */
import { aboutVolume } from "../../base/phrases.ts";
import type { LayerCommand } from "../../volume/layer_types.ts";
import type { ReplicaCommand, VolumeMessage, VolumeOperation } from "../../volume/types.ts";
import type { RepairOrder } from "../../volume/integrity_types.ts";

/** A `LayerCommand` may be given only to a volume that has a snapshot store. */
export type Operation = VolumeOperation | { readonly what: "repair" } & RepairOrder | LayerCommand;

type Operated = Extract<VolumeMessage, { type: "operated" }>;

interface Waiting {
  readonly volume: string;
  readonly resolve: (error: string | null) => void;
}

/** Assigns an id to each operation, and matches the replies to their callers. */
export class VolumeOperations {
  readonly #waiting = new Map<number, Waiting>();
  #next = 1;

  /**
   * Sends an operation through `order`. Resolves to null when it has finished or begun, or to an
   * error.
   */
  ask(
    volume: string,
    what: Operation,
    order: (order: ReplicaCommand) => void,
  ): Promise<string | null> {
    const id = this.#next++;
    return new Promise((resolve) => {
      this.#waiting.set(id, { volume, resolve });
      if (typeof what === "string") order({ type: "operate", id, what });
      else if (what.what === "repair") order({ type: "operate", id, ...what });
      else order({ type: "snapshot", id, ...what });
    });
  }

  /** Completes an operation with the data plane's reply. */
  answered({ id, error }: Operated): void {
    const waiting = this.#waiting.get(id);
    this.#waiting.delete(id);
    waiting?.resolve(error === null ? null : aboutVolume(waiting.volume, error));
  }

  /** Fails the pending operations of a volume whose data plane has ended. */
  lost(volume: string, reason: string): void {
    for (const [id, waiting] of this.#waiting) {
      if (waiting.volume !== volume) continue;
      this.#waiting.delete(id);
      waiting.resolve(aboutVolume(volume, reason));
    }
  }
}
