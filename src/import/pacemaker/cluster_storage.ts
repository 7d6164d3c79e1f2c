/** Recognizes OCFS2 and GFS2 on dual-primary DRBD, whose layers become a shared volume and one mount. */

import { isClusterFileSystem } from "../../config/lock_types.ts";
import type { Draft, VolumeDraft } from "../result/draft.ts";
import type { Item } from "../tree/item.ts";

/** A parameter of a primitive. Reading it does not mark it as translated. */
function parameterOf(primitive: Item, name: string): string {
  return primitive.all("instance_attributes").flatMap(({ children }) => children)
    .find((pair) => pair.name === name)?.value ?? "";
}

function typeOf(primitive: Item): string | undefined {
  return primitive.attribute("type")?.value;
}

/** The cloned cluster file systems that are stored directly on imported DRBD resources. */
export class ClusterStorage {
  readonly #draft: Draft;
  readonly #mounts: ReadonlyMap<Item, VolumeDraft>;

  /** @param cloned the primitives of all clones */
  constructor(cloned: readonly Item[], draft: Draft) {
    this.#draft = draft;
    const all = cloned.flatMap((each) => {
      const volume = draft.devices.get(parameterOf(each, "device"));
      const type = typeOf(each) === "Filesystem" ? parameterOf(each, "fstype") : undefined;
      return volume !== undefined && isClusterFileSystem(type) ? [[each, volume] as const] : [];
    });
    const isGfs2 = ([each]: readonly [Item, VolumeDraft]) => parameterOf(each, "fstype") === "gfs2";
    // A cluster can have only one GFS2 mount.
    const mounts = all.filter((each) => !isGfs2(each) || all.filter(isGfs2).length === 1);
    const mounted = new Set(mounts.map(([, volume]) => volume));
    this.#mounts = new Map(
      mounts.filter(([, { resource }]) => draft.volumesOf(resource).every((it) => mounted.has(it))),
    );
    for (const [, volume] of [...this.#mounts].filter(isGfs2)) volume.holdsGfs2 = true;
  }

  /** The volume of a primitive that is one of these file systems. */
  volumeOf(primitive: Item): VolumeDraft | undefined {
    return this.#mounts.get(primitive);
  }

  /** The volumes of a DRBD primitive. */
  promotedBy(primitive: Item): readonly VolumeDraft[] {
    return this.#draft.volumesOf(parameterOf(primitive, "drbd_resource"));
  }

  /** Why a primitive below these file systems needs no resource, if that is so. */
  whyUnneeded(primitive: Item): string | undefined {
    if (this.#mounts.size === 0) return undefined;
    const type = typeOf(primitive);
    if (type === "controld" || type === "o2cb") {
      return "the agent configures the lock manager of the file system";
    }
    return type === "drbd" && [...this.#mounts.values()].includes(this.promotedBy(primitive)[0]!)
      ? "every node that mounts the shared volume attaches it"
      : undefined;
  }
}
