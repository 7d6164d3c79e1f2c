/** Answers the requests of a backup command. No request reaches a file outside of the root. */
import { count, list, name, object, oneOf, optional } from "../wire/shape.ts";
import { Folder } from "./folder.ts";
import { BackupError } from "./patch.ts";
import { type Receiver, sumShape as sum, volumeShape } from "./session.ts";

const opening = object(
  { volume: volumeShape, access: oneOf("list", "read", "repair", "write") },
  "drop",
);
const pruning = object({ keep: count, lineage: optional(name) }, "drop");

/** One session with a repository. */
export class BackupReceiver implements Receiver {
  readonly #root: string;
  #folder: Folder | null = null;
  #mayWrite = false;

  constructor(root: string) {
    this.#root = root;
  }

  close(): void {
    this.#folder?.close();
    this.#folder = null;
  }

  perform(type: string, argument: unknown, data: Uint8Array): unknown {
    const folder = this.#folder;
    if (type === "OPEN" && folder === null) {
      const { volume, access } = opening(argument, type);
      this.#folder = new Folder(this.#root, volume, access);
      this.#mayWrite = access === "write" || access === "repair";
      return null;
    }
    if (folder === null) {
      throw new BackupError(
        'the other end runs "bascule backup receive", which serves only backups',
      );
    }
    if (type === "LIST") return folder.list();
    if (type === "DAMAGED") return folder.damaged();
    if (type === "MANIFEST") return folder.manifest(count(argument, "id"));
    if (type === "UNFINISHED") return folder.unfinished();
    if (type === "MISSING") return list(sum)(argument, "sums").filter((each) => !folder.has(each));
    if (type === "INTACT") return folder.load(sum(argument, "sum")) !== null;
    if (type === "GET") return folder.get(sum(argument, "sum"));
    if (type === "SUMS") {
      const { sums, length } = object({ sums: list(sum), length: count }, "drop")(argument, type);
      return folder.sums(sums, length);
    }
    if (!this.#mayWrite) throw new BackupError(`a read-only session does not support ${type}`);
    if (type === "VERIFY") return folder.verify();
    if (type === "PUT") return folder.put(sum(argument, "sum"), data);
    if (type === "MERGE") {
      const { sums, kept } = object({ sums: list(sum), kept: count }, "drop")(argument, type);
      return folder.merge(sums, kept);
    }
    if (type === "CHECKPOINT") return folder.checkpoint(data);
    if (type === "COMMIT") return folder.commit(data);
    if (type === "PRUNE") {
      const { keep, lineage } = pruning(argument, type);
      return folder.prune(Math.max(1, keep), lineage);
    }
    throw new BackupError(`the request ${type} is not supported`);
  }
}
