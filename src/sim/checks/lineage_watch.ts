/**
 * Checks that no promotion reuses a lineage. A replica of a different lineage is never written to,
 * which keeps diverged data apart. If a promotion reused a lineage, an ordinary resync would
 * overwrite the other side.
 */
import { newestSuperblock } from "../../volume/disk/superblock.ts";
import { Violation } from "../ground/violation.ts";
import type { Disk } from "../hardware/disk.ts";
import type { OpenReplica } from "../machine/plane_host.ts";

export class LineageWatch {
  /** The lineages under which each volume has been served. */
  readonly #served = new Map<string, Set<string>>();
  readonly #before = new WeakMap<OpenReplica, string>();

  /** Remembers a replica's lineage when its promotion begins. */
  promoting(replica: OpenReplica): void {
    this.#before.set(replica, lineageOn(replica.disk));
  }

  /** Checks the lineage when the promotion has completed. */
  promoted(replica: OpenReplica): void {
    const { volume, disk, machine } = replica;
    const served = this.#served.get(volume) ?? new Set();
    const [before, after] = [this.#before.get(replica), lineageOn(disk)];
    if (before && before !== after && served.has(after)) {
      throw new Violation(
        "P2",
        `${volume} on ${machine.name} changes its data history (lineage) from ${before} to ` +
          `${after}, which already belongs to other data`,
      );
    }
    this.#served.set(volume, served.add(after));
  }
}

function lineageOn({ metadata }: Disk): string {
  return newestSuperblock(metadata).superblock?.lineage ?? "";
}
