/** Tells the other nodes about the memory of this host and of its virtual machines. */
import type { Config } from "../../config/types.ts";
import type { GuestMemory } from "../../protocol/config_hints.ts";
import { guestMemoryOf } from "../../resource/vm/memory.ts";

/** The interval at which the definitions are read, in milliseconds. */
const INTERVAL = 5_000;

/** The heartbeats drive the readings, so they need no timer. */
export class MemoryReport {
  readonly #node: string;
  #memory: GuestMemory | undefined;
  #nextReading = -Infinity;

  constructor(node: string) {
    this.#node = node;
  }

  /** The field of the heartbeat and of the node's status. */
  get latest(): { memory?: GuestMemory } {
    return this.#memory === undefined ? {} : { memory: this.#memory };
  }

  /** Begins a reading if one is due. While a file hangs, no further reading begins. */
  async refresh({ groups }: Config): Promise<void> {
    if (performance.now() < this.#nextReading) return;
    this.#nextReading = Infinity;
    this.#memory = await guestMemoryOf(groups, this.#node);
    this.#nextReading = performance.now() + INTERVAL;
  }
}
