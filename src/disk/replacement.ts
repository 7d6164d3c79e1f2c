/**
 * Replaces the data disk of a replica that has a `meta_disk`. A running agent may still use the
 * metadata with the previous disk, so a command only records the new disk in the state directory.
 * The agent renews the metadata when it opens that disk. Until then, the previous disk stays valid.
 */
import { createHash, randomBytes } from "node:crypto";
import { type StatePath, statePath } from "../base/state_entries.ts";
import { readState } from "../os/disk/read_state.ts";
import { bootId } from "../os/clock.ts";
import { tryRemove } from "../os/best_effort.ts";
import { syncFolderOf, writeFileAtomically } from "../os/disk/durable_file.ts";
import { formatMetadata } from "../volume/disk/format.ts";
import type { Superblock } from "../volume/disk/superblock.ts";
import { map, object, optional, text } from "../wire/shape.ts";
import { bind } from "./binding.ts";
import { checkSize, DiskError, lockDisk, releaseDisk, setFileSize } from "./disk.ts";
import { BLANK_CHECK_BYTES, describeContent, measure, readAt } from "./disk_content.ts";
import { diskIdentity, relationOf } from "./identity.ts";
import type { Subject } from "./proof.ts";
import { makeIfMissing, writeChunks } from "./volume_create.ts";

const requestShape = object({
  /** The replica that is given up. */
  replaces: text(1, 128),
  identity: map(text(1, 64), text(1, 4096)),
  /** The digest of the content that may be destroyed. Otherwise the disk must be blank. */
  destroys: optional(text(1, 128)),
}, "drop");

function pathOf({ stateFile, location }: Subject): StatePath {
  return statePath(stateFile.directory, `replacement-${location.volume}.json`);
}

/** Whether the metadata knows of no write that only this replica has. */
export function isDispensable({ stateFile }: Subject, former: Superblock): boolean {
  const isOnly = former.upToDate.length === 1 && former.upToDate[0] === former.replicaId;
  return former.epoch === 0 || stateFile.isReplicated && !isOnly;
}

/**
 * Records that the configured disk replaces the disk of the `former` replica.
 *
 * @throws {DiskError} if the disk is unsuitable, or if data would be lost
 */
export function requestReplacement(subject: Subject, former: Superblock, force: boolean): void {
  const { location, location: { disk: path, metaDisk, size } } = subject;
  if (!isDispensable(subject, former)) {
    throw new DiskError(
      `${metaDisk} describes the only up-to-date replica, which is not on ${path}. Correct the ` +
        "path, or reattach the right disk. To DISCARD that replica, add --force",
    );
  }
  makeIfMissing(path, []);
  const disk = lockDisk(path, { direct: false });
  try {
    const content = force ? null : describeContent(disk);
    if (content !== null) {
      throw new DiskError(
        `${path} holds ${content}. Configure a different disk, or add --force to DESTROY it`,
      );
    }
    if (disk.block) checkSize(disk, location);
    else {
      if (disk.size < size) setFileSize(path, size);
      using file = Deno.openSync(path);
      file.syncSync();
      syncFolderOf(path);
    }
    const destroys = force ? digestOf(path) : undefined;
    const request = { replaces: former.replicaId, identity: diskIdentity(path), destroys };
    Deno.mkdirSync(subject.stateFile.directory, { recursive: true, mode: 0o700 });
    const bytes = new TextEncoder().encode(JSON.stringify(request));
    writeFileAtomically(pathOf(subject), bytes, Deno.statSync(subject.stateFile.directory));
  } finally {
    releaseDisk(disk.fd);
  }
}

/** Whether a replacement with the configured disk was requested, and is still harmless. */
export function isReplacementDue(subject: Subject, former: Superblock): boolean {
  const request = subject.location.metaDisk === "internal" ? null : readRequest(subject);
  if (request?.replaces !== former.replicaId || !isDispensable(subject, former)) return false;
  const { disk } = subject.location;
  const relation = relationOf(request.identity, diskIdentity(disk));
  if (relation !== "same" && relation !== "unknown") return false;
  return request.destroys === digestOf(disk) || describeContent(measure(disk)) === null;
}

/** Writes the metadata of an empty replica. The caller must have locked both disks. */
export function completeReplacement(subject: Subject, former: Superblock): void {
  const { location } = subject;
  const { volume, size, alExtents, maxPeers } = former;
  const id = () => randomBytes(8).toString("hex");
  const ids = { replicaId: id(), storage: id(), generation: id(), bootId: bootId() };
  const chunks = formatMetadata({ volume, size, alExtents, maxPeers, blank: "unknown", ...ids });
  writeChunks(location.metaDisk, 0, chunks);
  bind(location);
  tryRemove(pathOf(subject));
}

function digestOf(disk: string): string {
  return createHash("sha256").update(readAt(disk, 0, BLANK_CHECK_BYTES)).digest("hex");
}

function readRequest(subject: Subject): ReturnType<typeof requestShape> | null {
  // Without a readable request the disk is refused, and the command can be repeated.
  return readState(pathOf(subject), requestShape);
}
