/** Recognizes OCFS2 on dual-primary DRBD, whose layers become a shared volume and one mount. */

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

/** The cloned OCFS2 file systems that are stored directly on imported DRBD resources. */
export class ClusterStorage {
  readonly #draft: Draft;
  readonly #mounts: ReadonlyMap<Item, VolumeDraft>;

  /** @param cloned the primitives of all clones */
  constructor(cloned: readonly Item[], draft: Draft) {
    this.#draft = draft;
    const mounts = cloned.flatMap((each) => {
      const volume = draft.devices.get(parameterOf(each, "device"));
      const isOcfs2 = typeOf(each) === "Filesystem" && parameterOf(each, "fstype") === "ocfs2";
      return volume !== undefined && isOcfs2 ? [[each, volume] as const] : [];
    });
    const mounted = new Set(mounts.map(([, volume]) => volume));
    this.#mounts = new Map(
      mounts.filter(([, { resource }]) => draft.volumesOf(resource).every((it) => mounted.has(it))),
    );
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
      return "the agent configures the lock manager of OCFS2";
    }
    return type === "drbd" && [...this.#mounts.values()].includes(this.promotedBy(primitive)[0]!)
      ? "every node that mounts the shared volume attaches it"
      : undefined;
  }
}
