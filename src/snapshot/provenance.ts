/**
 * Relates snapshots to the history of the volume's data.
 *
 * - A label records the generation and the period in which the snapshot was taken.
 * - The generations in which copies were made stay in the superblock, so that a copy is recognized
 *   after any number of failovers. Each of them is in the past of the replica's data.
 * - The bases of incremental copies are deleted when a difference is found or repaired, because the
 *   destination may have received the content of either replica.
 */
import type { DataHistory, LayerPort, SnapshotsReport } from "../volume/layer_types.ts";
import { type Audit, isSuperseded } from "../wire/audit.ts";
import type { Copied, SnapshotLabel } from "../wire/snapshot_frames.ts";
import { type CopyKind, isCopyKind } from "./names.ts";

/** The generations that are remembered for each kind of copy. Failed attempts count too. */
export const MAX_COPIED = 16;

/** Completes the label of a snapshot that is being taken. */
export function stamped(label: SnapshotLabel, history: DataHistory): SnapshotLabel {
  const { audit, generations: { current, bitmap }, unwrittenSince } = history;
  // A partitioned replica without writes of its own labels its copies with the last common
  // generation, so that the other replica still recognizes them.
  const origin = unwrittenSince === bitmap
    ? { generation: bitmap, apart: true }
    : { generation: current };
  return {
    ...label,
    ...(audit && { period: audit.period }),
    ...(isCopyKind(label.kind) && origin),
  };
}

/**
 * Whether a repair has overwritten the replica since this snapshot. Its chunks in the store are in
 * doubt too, because they may have been preserved after the damage occurred. A snapshot with a gap
 * has the mark in its stored label.
 */
export function isSuspect(label: SnapshotLabel, { overwritten = -1 }: DataHistory) {
  return label.suspect === true || (label.period ?? 0) <= overwritten;
}

/** Why a suspect snapshot is not rolled back to, and what to do instead. */
export function suspectText(name: string, node: string): string {
  return `snapshot ${name} on ${node} may contain damage from the disk of that node. ` +
    "Attach the snapshot to check and copy its data, or move the group to the other node if " +
    '"bascule snapshot list" reports no damage there';
}

/** The part of the report by which commands judge the copies at a destination. */
export function historyReport(
  history: DataHistory,
): Pick<SnapshotsReport, "ancestry" | "apart" | "audit"> {
  const { audit, unwrittenSince, generations } = history;
  return {
    ancestry: ancestryOf(history),
    ...(unwrittenSince === generations.bitmap && { apart: true }),
    ...(audit && { audit }),
  };
}

function ancestryOf({ generations: { current, history }, copied }: DataHistory): string[] {
  const { backup = [], offsite = [] } = copied ?? {};
  return [...new Set([current, ...history, ...backup, ...offsite])];
}

/** What {@linkcode Provenance} needs from the rest of the layer. */
export interface ProvenanceHost {
  /** The volume. */
  port(): LayerPort;
  /** The local snapshots. */
  snapshots(): readonly SnapshotLabel[];
  /** The store of the connected peer. */
  peer(): Pick<SnapshotsReport, "snapshots" | "copied"> | null;
  /** Deletes a snapshot on both replicas. */
  delete(name: string): void;
  /** The report of the store has changed. */
  changed(): void;
}

/** Keeps one replica's snapshots and superblock in line with each other. */
export class Provenance {
  readonly #host: ProvenanceHost;
  #audit: Audit | undefined;
  #session = 0;
  #isCurrent = false;

  constructor(host: ProvenanceHost) {
    this.#host = host;
  }

  /** One of the stores has changed. */
  outdate(): void {
    this.#isCurrent = false;
  }

  /**
   * Deletes outdated bases of incremental copies, and updates the superblock's list of copied
   * generations. It must not be called from within the volume.
   */
  review(): void {
    const host = this.#host;
    const port = host.port();
    const { audit, copied, clean } = port.history();
    const session = port.followedSession();
    if (this.#isCurrent && audit === this.#audit && session === this.#session) return;
    if (!port.isOpen() || port.hasFailed() || clean) return;
    const isNews = audit?.differs !== this.#audit?.differs;
    [this.#isCurrent, this.#audit, this.#session] = [true, audit, session];
    for (const { kind, name, period } of host.snapshots()) {
      if (isCopyKind(kind) && isSuperseded(audit, period)) host.delete(name);
    }
    // A replica that receives the Primary's data replaces its list of copied generations with the
    // Primary's.
    const next = session === 0 ? this.#remembered() : host.peer()?.copied;
    const differs = JSON.stringify(next) !== JSON.stringify(copied);
    if (differs) port.setCopied(next);
    if (differs || isNews) host.changed();
  }

  #remembered(): Copied | undefined {
    const host = this.#host;
    const history = host.port().history();
    const ancestry = ancestryOf(history);
    const labels = [...host.snapshots(), ...host.peer()?.snapshots ?? []];
    const of = (kind: CopyKind) => {
      const inUse = labels.filter((label) => label.kind === kind)
        .map(({ generation = "" }) => generation).filter((each) => ancestry.includes(each));
      return [...new Set([...inUse, ...history.copied?.[kind] ?? []])].slice(0, MAX_COPIED);
    };
    const [backup, offsite] = [of("backup"), of("offsite")];
    const memory = history.copied?.memory;
    if (memory !== undefined) return { backup, offsite, memory };
    return backup.length + offsite.length === 0 ? undefined : { backup, offsite };
  }
}
