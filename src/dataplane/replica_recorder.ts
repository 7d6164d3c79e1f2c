/** Saves the changes of a replica's state outside its disk, for the next start. */
import type { ReplicaDisk } from "../disk/replica_disk.ts";
import type { VolumeReport } from "../volume/types.ts";

/**
 * Saves the state changes of one replica. A failure to save is only reported, because the volume
 * can serve without these records.
 */
export class ReplicaRecorder {
  readonly #replica: ReplicaDisk;
  readonly #directory: string;
  readonly #complain: (text: string) => void;

  constructor(replica: ReplicaDisk, directory: string, complain: (text: string) => void) {
    this.#replica = replica;
    this.#directory = directory;
    this.#complain = complain;
  }

  /** Saves what is new in a report. */
  reported(before: VolumeReport | null, { cacheLost, disk, size }: VolumeReport): void {
    if (cacheLost && !before?.cacheLost) this.save("cacheLost", size);
    // Do not record a failed disk as opened, because its content may not be durable.
    else if (before === null && disk !== "Diskless") this.save("opened", size);
    else if (before !== null && before.size !== size) this.save("grown", size);
  }

  /** Records a clean close, unless the replica's last report shows that its disk has failed. */
  closed(last: VolumeReport | null): void {
    if (last !== null && last.disk !== "Diskless") this.save("closed", last.size);
  }

  /** Saves one event of a replica that has `size` bytes. */
  save(event: "opened" | "growing" | "grown" | "cacheLost" | "closed", size: number): void {
    try {
      this.#replica[event](size);
    } catch (error) {
      this.#complain(`cannot save the replica's state in ${this.#directory}: ${error}`);
    }
  }
}
