/**
 * The board, on which the nodes that mount GFS2 report to each other. It has one sector for each node
 * number, in the first 64 KiB of the volume, which GFS2 does not use.
 */
import { HIGHEST_NODE_NUMBER } from "../config/lock_types.ts";

/** A sector is written atomically. */
const SECTOR = 512;
/** The place of the board on the volume, in bytes. */
export const BOARD = { offset: 16 * 1024, length: HIGHEST_NODE_NUMBER * SECTOR } as const;

const MAGIC = "bascule-dlm-1";
const REPORT = new RegExp(`^${MAGIC} (\\S+) ([\\d.]+) ([\\w.,]+)( unanswered)?\n`);

/** One mount of the file system. `run` identifies the agent process, and is null after the end. */
export interface Entry {
  readonly mount: string;
  readonly run: string | null;
}

/** The newest mount of each node, indexed by its number minus one. */
export type View = readonly (Entry | null)[];

/** A node has stopped its lockspace for `view`. Its own entry tells whether it has a mount. */
export interface Report {
  readonly node: string;
  /** The node's IPv4 address on the lock network. */
  readonly address: string;
  readonly view: View;
  /** Whether a member does not answer the node on the lock network. No decision depends on this. */
  readonly isUnanswered?: boolean;
}

/** The report of each node, indexed like a view. */
export type Board = readonly (Report | null)[];

/** Whether this entry is a mount that has not ended. */
export function isLive(entry: Entry | null | undefined): entry is Entry {
  return typeof entry?.run === "string";
}

/** Two views are equal if their texts are. */
export function viewText(view: View): string {
  return view.map((entry) => entry === null ? "" : `${entry.mount}.${entry.run ?? ""}`).join();
}

/** The offset of the report at this index on the volume. */
export function offsetOf(index: number): number {
  return BOARD.offset + index * SECTOR;
}

/** Returns the sector of a report. */
export function encodeReport({ node, address, view, isUnanswered }: Report): Uint8Array {
  const sector = new Uint8Array(SECTOR);
  const line = `${MAGIC} ${node} ${address} ${viewText(view)}${
    isUnanswered ? " unanswered" : ""
  }\n`;
  sector.set(new TextEncoder().encode(line));
  return sector;
}

/** Parses the sectors of the board. Any other content counts as the absence of a report. */
export function decodeBoard(bytes: Uint8Array): Board {
  const decoder = new TextDecoder();
  return Array.from({ length: HIGHEST_NODE_NUMBER }, (_, index) => {
    const sector = bytes.subarray(index * SECTOR, (index + 1) * SECTOR);
    const [, node, address = "", view = "", flag] = REPORT.exec(decoder.decode(sector)) ?? [];
    if (node === undefined) return null;
    return { node, address, view: view.split(",").map(entryOf), isUnanswered: flag !== undefined };
  });
}

function entryOf(text: string): Entry | null {
  const [mount, run] = text.split(".");
  return mount ? { mount, run: run || null } : null;
}
