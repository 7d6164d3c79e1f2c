/**
 * Connections between two data planes. Frames arrive in order or not at all. Each end may notice a
 * closed connection late, or be the only one to notice. A cut path delays frames until it is
 * repaired or one end times out.
 */
import { crc32 } from "node:zlib";
import type { ControlMessage } from "../../wire/link_frames.ts";
import {
  type DataHeader,
  decodeControl,
  encodeControl,
  REPLICATION_HEADER_BYTES,
} from "../../wire/replication.ts";
import type { Environment } from "../ground/environment.ts";
import type { Endpoint, Network } from "./network.ts";

/** A data frame of the replication protocol, with the block values that it carries. */
export interface DataFrame extends DataHeader {
  readonly control?: never;
  readonly values: Int32Array | null;
  readonly head: Uint8Array;
}

/** A control message, a data frame, or a notification that the other end has closed. */
export type Packet =
  | { readonly control: ControlMessage; readonly kind?: never }
  | DataFrame
  | { readonly control?: never; readonly kind?: never; readonly closed: string };

interface Arriving {
  readonly at: number;
  readonly packet: Packet;
}

/** The part of a world that a connection uses. */
export interface StreamWorld extends Environment {
  readonly network: Network;
}

/** The owner of one end of a connection, such as a data plane. */
export interface EndHolder {
  readonly machine: Endpoint;
  /** The name of the volume, which determines the network path of the connection. */
  readonly volume: string;
  /** Runs an action on the owner's thread. */
  turn(action: () => void): void;
  /** Called when a packet arrives on one of the owner's connections. */
  received(end: End, packet: Packet): void;
  /** Called for a packet that was in flight when its connection broke. */
  heldUp(packet: Packet): void;
}

/** One end of a connection. */
export class End {
  readonly #holder: EndHolder;
  readonly #world: StreamWorld;
  #peer: End | null = null;
  open = true;
  readonly #incoming: Arriving[] = [];
  #pumping = false;
  /** The earliest time at which the next packet may arrive, which keeps packets in order. */
  #last = 0;

  private constructor(world: StreamWorld, holder: EndHolder) {
    this.#holder = holder;
    this.#world = world;
  }

  /** Creates a connection and returns its ends, in the order of the arguments. */
  static pair(world: StreamWorld, one: EndHolder, other: EndHolder): readonly [End, End] {
    const ends = [new End(world, one), new End(world, other)] as const;
    ends[0].#peer = ends[1];
    ends[1].#peer = ends[0];
    return ends;
  }

  /** The name of the machine at the other end. */
  get remote(): string {
    return this.#peer!.#holder.machine.name;
  }

  /** Delays the delivery of further packets to this end until time `at`. */
  holdUntil(at: number): void {
    this.#last = Math.max(this.#last, at);
  }

  /** Sends to the other end. */
  send(packet: Packet): void {
    if (!this.open) return;
    const codecs = this.#world.options.codecs && packet.control !== undefined;
    this.#peer!.#arrive(codecs ? recode(packet.control!) : packet);
  }

  /** Closes this end. With `silently`, as in a power failure, the peer is not notified. */
  close(why: string, silently = false): void {
    if (!this.open) return;
    const abrupt = silently || this.#world.random.is(0.3);
    if (abrupt) this.#peer!.#lose();
    if (!silently) this.send({ closed: why });
    this.open = false;
    this.#drop(0);
  }

  /**
   * Breaks the connection and loses some packets in flight. Each end is notified after a random
   * delay up to the given limit, but one of them may not be notified at all.
   */
  reset(maxDelay: number): void {
    let silent = 0;
    for (const end of [this, this.#peer!]) {
      end.#lose();
      if (this.#world.random.is(0.2) && ++silent === 1) continue;
      this.#world.schedule.after(this.#world.random.between(0, maxDelay), () => {
        end.#arrive({ closed: "connection reset" });
      });
    }
  }

  #lose(): void {
    this.#drop(this.#world.random.below(this.#incoming.length + 1));
  }

  /** Drops all packets in flight except the first `kept`. */
  #drop(kept: number): void {
    for (const { packet } of this.#incoming.splice(kept)) this.#holder.heldUp(packet);
  }

  #arrive(packet: Packet): void {
    if (!this.open) return;
    const { now, network } = this.#world;
    const from = this.#peer!.#holder.machine;
    const path = network.replicationPath(this.#holder.volume);
    this.#last = Math.max(this.#last, now + network.delay(from, this.#holder.machine, path));
    this.#incoming.push({ at: this.#last, packet });
    if (!this.#pumping) this.#pumpLater(this.#last - now);
  }

  #pumpLater(delay: number): void {
    this.#pumping = true;
    this.#world.schedule.after(delay, () => this.#pump());
  }

  #pump(): void {
    this.#pumping = false;
    const first = this.#incoming[0];
    if (!this.open || first === undefined) return;
    const { network, now, options } = this.#world;
    if (first.at > now) return this.#pumpLater(first.at - now);
    const { machine } = this.#holder;
    const path = network.replicationPath(this.#holder.volume);
    const isLong = first.packet.kind !== undefined && (first.packet.values?.length ?? 0) > 0;
    if (!network.isOpen(this.#peer!.#holder.machine, machine, path, isLong)) {
      // Retry later, as TCP retransmits until the path is repaired.
      return this.#pumpLater(options.deadtime / 10);
    }
    this.#incoming.shift();
    this.#holder.turn(() => {
      if (this.open) this.#holder.received(this, first.packet);
    });
    const next = this.#incoming[0];
    if (next !== undefined) this.#pumpLater(Math.max(0, next.at - now));
  }
}

/** Encodes and decodes a control message with the production codecs. */
function recode(message: ControlMessage): Packet {
  const payload = encodeControl(message).subarray(REPLICATION_HEADER_BYTES);
  const decoded = decodeControl(payload, crc32(payload));
  if (decoded.error !== undefined) {
    throw new Error(`a ${message.type} message cannot be decoded: ${decoded.error}`);
  }
  return { control: decoded.message };
}
