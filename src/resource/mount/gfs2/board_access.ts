/**
 * Reads and writes the start of a GFS2 volume through its Unix socket. A request to the block device
 * could block a thread of the agent, which could then neither exit nor restart. Each request has a
 * connection of its own, because a lasting client would prevent a restart in place.
 */
import { Buffer } from "node:buffer";
import {
  BOARD,
  type Board,
  decodeBoard,
  encodeReport,
  offsetOf,
  type Report,
} from "../../../lockspace/board.ts";
import {
  NbdConnection,
  NbdConnectionError,
  NbdRequestError,
} from "../../../nbd_client/nbd_connection.ts";
import { pause } from "../../../os/process/timers.ts";

/** The place of `struct gfs2_sb`, and the offsets of the name of its lock protocol. */
const SUPERBLOCK = { offset: 64 * 1024, length: 512, protocol: 96, table: 160 } as const;
const GFS2_MAGIC = 0x01161970;
const RETRY_MS = 500;

/** Repeats each request until it succeeds, and rejects only when its signal is aborted. */
export class BoardAccess {
  readonly #socket: string;
  readonly #volume: string;

  constructor(socket: string, volume: string) {
    this.#socket = socket;
    this.#volume = volume;
  }

  /** The lock protocol in the superblock, or null if the volume does not hold GFS2. */
  async lockProtocol(signal: AbortSignal): Promise<string | null> {
    const { offset, length, protocol, table } = SUPERBLOCK;
    const block = Buffer.from(await this.#request((it) => it.read(offset, length), signal));
    if (block.readUInt32BE() !== GFS2_MAGIC) return null;
    return block.toString("latin1", protocol, table).split("\0")[0]!;
  }

  async read(signal: AbortSignal): Promise<Board> {
    return decodeBoard(await this.#request((it) => it.read(BOARD.offset, BOARD.length), signal));
  }

  /** A report needs no flush, because the loss of unflushed writes ends all mounts. */
  write(number: number, report: Report, signal: AbortSignal): Promise<void> {
    return this.#request((it) => it.write(offsetOf(number - 1), encodeReport(report)), signal);
  }

  async #request<T>(act: (it: NbdConnection) => Promise<T>, signal: AbortSignal): Promise<T> {
    for (;;) {
      signal.throwIfAborted();
      try {
        const connection = await NbdConnection.open(this.#socket, this.#volume, { signal });
        return await act(connection).finally(() => connection.disconnect());
      } catch (error) {
        if (!(error instanceof NbdConnectionError || error instanceof NbdRequestError)) throw error;
      }
      await pause(RETRY_MS, signal);
    }
  }
}
