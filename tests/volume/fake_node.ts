/** A node in memory, and the connection between two of them. */
import type { Note } from "../../src/protocol/messages.ts";
import type { VolumeAsk, VolumeReport } from "../../src/volume/types.ts";
import type { Volume } from "../../src/volume/volume.ts";
import type { FakeDisk } from "./fake_disk.ts";

/** A frame on its way: a control frame, or a header with the values it carries. */
export interface Message {
  readonly control?: Uint8Array;
  readonly header?: Uint8Array;
  readonly head?: Uint8Array;
  readonly values?: readonly number[];
}

/** A connection; `queues[n]` is what goes to node n. */
export class Connection {
  readonly dialer: number;
  readonly queues: [Message[], Message[]] = [[], []];
  readonly ended: [boolean, boolean] = [false, false];
  constructor(dialer: number) {
    this.dialer = dialer;
  }
}

/** A node of the world. */
export class FakeNode {
  readonly index: number;
  readonly name: string;
  readonly replicaId: string;
  disk: FakeDisk;
  /** Bytes that this node's configuration gives the volume. */
  wanted: number;
  volume: Volume | null = null;
  report: VolumeReport | null = null;
  /** Counts runs: what belongs to an earlier one is not delivered. */
  life = 0;
  /** No other replica is configured for this run. */
  alone = false;
  /** Its disk may have lost its cache in the last run. */
  cacheLost = false;
  /** Why the next start believes that another program has used the disk. */
  changed: string | null = null;
  boots = 0;
  connection: Connection | null = null;
  dialing = 0;
  readonly buffers = new Map<number, number[]>();
  readonly notes: Note[] = [];
  readonly asks: VolumeAsk[] = [];

  constructor(index: number, disk: FakeDisk) {
    this.index = index;
    this.name = index === 0 ? "alpha" : "beta";
    this.replicaId = index === 0 ? "aaaaaaaa" : "bbbbbbbb";
    this.disk = disk;
    this.wanted = disk.size;
  }
  /** What its volume is told of them. */
  get sizes(): { size: number; internalMetadata: boolean } {
    return { size: this.wanted, internalMetadata: this.disk.internal };
  }
  /** What the agent finds out about the disk at a start. A change is reported once. */
  takeFindings(): { cacheLost: boolean; changed?: string } {
    const { cacheLost, changed } = this;
    this.changed = null;
    return { cacheLost, ...(changed !== null && { changed }) };
  }
  /** The configuration gives the volume so many bytes from now on. */
  resize(size: number): void {
    this.wanted = size;
    this.volume?.order({ type: "resize", size });
  }
  get peer(): number {
    return 1 - this.index;
  }
}
