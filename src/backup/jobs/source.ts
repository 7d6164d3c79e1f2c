/** Takes the snapshot for a backup or for the off-site copy, and reads it from the local agent. */
import { randomBytes } from "node:crypto";
import type { Source } from "../image.ts";
import { labelOfCopy } from "../../wire/copy_origin.ts";
import { BackupError, type Extent, RANGE_BYTES } from "../patch.ts";
import { snapshotSocket } from "../../config/sections/snapshots.ts";
import { NbdConnection } from "../../nbd_client/nbd_connection.ts";
import type { NbdExtent } from "../../nbd/mod.ts";
import { CHANGED_CONTEXT, type CopyKind } from "../../snapshot/names.ts";
import { formatBytes } from "../../base/format.ts";
import { labelShape, type SnapshotLabel } from "../../wire/snapshot_frames.ts";
import { namesOf, takeTogether, volumesText } from "../../api/snapshot_sets.ts";
import { inventoryOf, localSnapshot, type Subject, tell } from "../../api/snapshots.ts";
import type { Terminal } from "../../base/terminal.ts";

/** The size of the range that one request for changed blocks covers. */
const WINDOW_BYTES = 16 * RANGE_BYTES;

/** An open snapshot. */
export class SnapshotSource implements Source {
  readonly label: SnapshotLabel;
  readonly readChanges: Source["readChanges"];
  readonly #connection: NbdConnection;
  #readBytes = 0;
  #window = { start: -1, changes: Promise.resolve<NbdExtent[]>([]) };

  constructor(label: SnapshotLabel, connection: NbdConnection) {
    this.label = label;
    this.#connection = connection;
    this.readChanges = connection.info.contexts.size === 0 ? null : this.#readChanges.bind(this);
  }

  read(offset: number, length: number): Promise<Uint8Array> {
    this.#readBytes += length;
    return this.#connection.read(offset, length).catch(unreadable);
  }

  /** A human-readable summary of the amounts that were copied. */
  summary(sentBytes: number): string {
    const [read, size, sent] = [this.#readBytes, this.label.size, sentBytes].map(formatBytes);
    return `read ${read} of ${size} and sent ${sent}`;
  }

  async #readChanges(offset: number, length: number): Promise<Extent[]> {
    const start = offset - offset % WINDOW_BYTES;
    if (this.#window.start !== start) this.#window = { start, changes: this.#changesFrom(start) };
    const reads = (await this.#window.changes).flatMap((change) => {
      const from = Math.max(offset, change.offset);
      const end = Math.min(offset + length, change.offset + change.length);
      return from >= end
        ? []
        : this.read(from, end - from).then((data) => ({ offset: from - offset, data }));
    });
    return await Promise.all(reads);
  }

  async #changesFrom(start: number): Promise<NbdExtent[]> {
    const end = Math.min(start + WINDOW_BYTES, this.label.size);
    const changes: NbdExtent[] = [];
    for (let at = start; at < end;) {
      for (const extent of await this.#connection.blockStatus(at, end - at).catch(unreadable)) {
        at = extent.offset + extent.length;
        if (extent.flags !== 0) changes.push(extent);
      }
    }
    return changes;
  }
}

/** Specifies how one volume is copied in a backup or an off-site update. */
export interface CopyPlan {
  readonly subject: Subject;
  /** The snapshot that the destination holds. The run updates it as soon as the copy is complete. */
  base: SnapshotLabel | undefined;
  /** Whether to read the whole volume, instead of only the changes since `base`. */
  readonly full: boolean;
}

/**
 * Takes a new snapshot for each plan, and passes them to `copy`. `isSet` is true if there are
 * several and they were taken at the same moment. Each volume keeps only the snapshot that was
 * copied last.
 */
export async function withNewSnapshots(
  kind: CopyKind,
  plans: readonly CopyPlan[],
  terminal: Terminal,
  copy: (sources: SnapshotSource[], isSet: boolean) => Promise<void>,
): Promise<void> {
  const deleteOthers = async ({ subject, base }: CopyPlan) => {
    for (const each of (await inventoryOf(subject)).snapshots) {
      if (each.kind === kind && each.id !== base?.id) await tell(subject, "delete", each.name);
    }
  };
  await using cleanup = new AsyncDisposableStack();
  for (const plan of plans) {
    await deleteOthers(plan);
    cleanup.defer(() =>
      deleteOthers(plan).catch(({ message }) => terminal.printError(`warning: ${message}`))
    );
  }
  const { name, isSet } = await takeSnapshots(kind, plans.map(({ subject }) => subject), terminal);
  const sources: SnapshotSource[] = [];
  for (const { subject, subject: { config, volume }, base, full } of plans) {
    const label = labelOfCopy(labelShape(await localSnapshot(subject, name), "snapshot"));
    const connection = await NbdConnection.open(
      snapshotSocket(config.paths.runtime, volume.name),
      `${volume.name}@${name}`,
      { contexts: base === undefined || full ? [] : [CHANGED_CONTEXT + base.id] },
    );
    cleanup.defer(() => connection.close());
    sources.push(new SnapshotSource(label, connection));
  }
  await copy(sources, isSet);
}

/**
 * Takes snapshots of all members at the same moment. If an agent is too old for that, it warns and
 * takes them one after another.
 */
async function takeSnapshots(kind: CopyKind, members: readonly Subject[], terminal: Terminal) {
  const name = `${kind}-${randomBytes(4).toString("hex")}`;
  if (await takeTogether(members, kind, name)) return { name, isSet: members.length > 1 };
  terminal.printLine(
    `warning: the copies of ${volumesText(namesOf(members))} are of different moments until all ` +
      "agents have been upgraded",
  );
  for (const member of members) await tell(member, kind, name);
  return { name, isSet: false };
}

function unreadable(): never {
  throw new BackupError(
    "the snapshot can no longer be read, probably because its store is full or the agent has " +
      'stopped. "bascule events" shows the cause',
  );
}
