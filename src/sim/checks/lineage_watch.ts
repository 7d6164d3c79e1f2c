/**
 * A replica of another lineage is not written to. That keeps parted data apart only as long as no promotion gives a
 * replica a lineage that has been in use: once it does, the other side is overwritten by an ordinary resync.
 */
import { newestSuperblock } from "../../volume/disk/superblock.ts";
import { Violation } from "../ground/violation.ts";
import type { Disk } from "../hardware/disk.ts";
import type { OpenReplica } from "../machine/plane_host.ts";

/** One for a world. */
export class LineageWatch {
  /** By volume: the lineages under which it has been served. */
  readonly #served = new Map<string, Set<string>>();
  readonly #before = new WeakMap<OpenReplica, string>();

  /** A replica is ordered to become Primary. */
  promoting(replica: OpenReplica): void {
    this.#before.set(replica, lineageOn(replica.disk));
  }

  /** It has become that. */
  promoted(replica: OpenReplica): void {
    const { volume, disk, machine } = replica;
    const served = this.#served.get(volume) ?? new Set();
    const [before, after] = [this.#before.get(replica), lineageOn(disk)];
    if (before && before !== after && served.has(after)) {
      throw new Violation(
        "P2",
        `${volume} on ${machine.name} goes from lineage ${before} to ${after}, which other data had`,
      );
    }
    this.#served.set(volume, served.add(after));
  }
}

function lineageOn({ metadata }: Disk): string {
  return newestSuperblock(metadata).superblock?.lineage ?? "";
}
