/** A node in memory, and the connection between two of them. */
import type { LogEvent } from "../../src/protocol/messages.ts";
import type { VolumeMessage, VolumeReport } from "../../src/volume/types.ts";
import type { Volume } from "../../src/volume/volume.ts";
import type { FakeDisk } from "./fake_disk.ts";

/** A frame in transit: either a control frame, or a data header with its block values. */
export interface Message {
  readonly control?: Uint8Array;
  readonly header?: Uint8Array;
  readonly head?: Uint8Array;
  readonly values?: readonly number[];
}

/** A connection between the nodes. `queues[n]` holds the frames in transit to node n. */
export class Connection {
  readonly dialer: number;
  readonly queues: [Message[], Message[]] = [[], []];
  readonly ended: [boolean, boolean] = [false, false];
  constructor(dialer: number) {
    this.dialer = dialer;
  }
}

/** One simulated node, with its disk and its volume. */
export class FakeNode {
  readonly index: number;
  readonly name: string;
  readonly replicaId: string;
  disk: FakeDisk;
  /** The size of the volume in this node's configuration, in bytes. */
  wanted: number;
  volume: Volume | null = null;
  report: VolumeReport | null = null;
  /**
   * Increases with each start and crash, so that events for an earlier agent process are dropped.
   */
  life = 0;
  /** Whether the agent was started without a configured peer. */
  alone = false;
  /** Whether the disk may have lost its cache in the previous run. */
  cacheLost = false;
  /** Why the next start believes that another program has used the disk. */
  changed: string | null = null;
  boots = 0;
  connection: Connection | null = null;
  dialing = 0;
  readonly buffers = new Map<number, number[]>();
  readonly notes: LogEvent[] = [];
  readonly asks: VolumeMessage[] = [];

  constructor(index: number, disk: FakeDisk) {
    this.index = index;
    this.name = index === 0 ? "alpha" : "beta";
    this.replicaId = index === 0 ? "aaaaaaaa" : "bbbbbbbb";
    this.disk = disk;
    this.wanted = disk.size;
  }
  /** The fields of `VolumeInit` that describe the size and the layout. */
  get sizes(): { size: number; internalMetadata: boolean } {
    return { size: this.wanted, internalMetadata: this.disk.internal };
  }
  /**
   * Returns the results of the agent's disk inspection at startup. A change is reported only once.
   */
  takeFindings(): { cacheLost: boolean; changed?: string } {
    const { cacheLost, changed } = this;
    this.changed = null;
    return { cacheLost, ...(changed !== null && { changed }) };
  }
  /** Changes the configured size, and notifies the volume if it is running. */
  resize(size: number): void {
    this.wanted = size;
    this.volume?.handleCommand({ type: "resize", size });
  }
  get peer(): number {
    return 1 - this.index;
  }
}
