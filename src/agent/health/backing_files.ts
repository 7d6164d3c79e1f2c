/**
 * Notices when the backing file of an open replica is deleted or replaced. The data plane keeps
 * working on the open file, so the loss would otherwise go unnoticed until the agent restarts.
 *
 * @module
 */
import type { Fault } from "../../base/causes.ts";
import type { Config } from "../../config/types.ts";
import type { StatusDocument } from "../../status/types.ts";

/** What is known about the files of one replica while one data plane has them open. */
interface Watched {
  /** Identifies the data plane. */
  readonly opening: object;
  /** The device and inode of each path, as first seen after the data plane opened it. */
  readonly identities: Map<string, string>;
  lost: Fault | null;
}

/** The backing files of this node's replicas. */
export class BackingFiles {
  #paths: ReadonlyMap<string, readonly string[]> = new Map();
  readonly #node: string;
  readonly #opening: (volume: string) => object | null;
  readonly #watched = new Map<string, Watched>();
  #isLooking = false;

  /** @param opening returns an object that is the same for as long as the replica stays open */
  constructor(config: Config, node: string, opening: (volume: string) => object | null) {
    this.#opening = opening;
    this.#node = node;
    this.follow(config);
  }

  /** Applies a new configuration. */
  follow({ volumes }: Config): void {
    this.#paths = new Map(volumes.map(({ name, replicas }) => [
      name,
      replicas.filter((replica) => replica.node === this.#node)
        .flatMap(({ disk, metaDisk }) => metaDisk === "internal" ? [disk] : [disk, metaDisk]),
    ]));
  }

  /** Adds `fileLost` to the volumes of a status document. */
  described(document: StatusDocument): StatusDocument {
    const volumes = document.volumes.map((volume) => {
      const { opening, lost } = this.#watched.get(volume.name) ?? {};
      const isLost = lost && opening === this.#opening(volume.name) && !volume.failure;
      return isLost ? { ...volume, fileLost: lost.text, fileLostCause: lost.cause } : volume;
    });
    return { ...document, volumes };
  }

  /** Checks every file, and returns whether a result has changed. Only one check runs at a time. */
  async look(): Promise<boolean> {
    if (this.#isLooking) return false;
    this.#isLooking = true;
    let changed = false;
    for (const [volume, paths] of this.#paths) {
      const opening = this.#opening(volume);
      if (opening === null) continue;
      let watched = this.#watched.get(volume);
      if (watched?.opening !== opening) {
        watched = { opening, identities: new Map(), lost: null };
        this.#watched.set(volume, watched);
      }
      const losses = await Promise.all(paths.map((path) => lossOf(path, watched.identities)));
      const lost = losses.find((loss) => loss !== null) ?? null;
      changed ||= lost?.text !== watched.lost?.text;
      watched.lost = lost;
    }
    this.#isLooking = false;
    return changed;
  }
}

async function lossOf(path: string, identities: Map<string, string>): Promise<Fault | null> {
  try {
    const { dev, ino, rdev, isFile } = await Deno.stat(path);
    // The node of a block device may be created again, for example by udev.
    const identity = isFile ? `${dev}:${ino}` : `device ${rdev}`;
    if (!identities.has(path)) identities.set(path, identity);
    return identities.get(path) === identity
      ? null
      : { cause: "file-replaced", text: `${path} was replaced` };
  } catch (error) {
    // Any other error is a failure of the disk, which the data plane reports.
    return error instanceof Deno.errors.NotFound
      ? { cause: "file-deleted", text: `${path} was deleted` }
      : null;
  }
}
