/**
 * Serves a FUSE file system that consists of one file of a fixed size (fuse(4), linux/fuse.h). Unlike
 * a block device, such a file is not scanned by udev or LVM, and it can be private to a mount
 * namespace. The serving process must not access the file itself.
 */
import { Buffer } from "node:buffer";
import { closeSync, openSync } from "node:fs";
import { ERRNO } from "../errno.ts";
import { lastErrno, libc } from "../libc.ts";
import { setNonblocking } from "../net/sockets.ts";
import { spawnOrdinary } from "../process/scheduling.ts";
import { inOwnDomain } from "../process/selinux.ts";
import { sleep } from "../process/timers.ts";

const OPCODE = { GETATTR: 3, SETATTR: 4, OPEN: 14, READ: 15, WRITE: 16, STATFS: 17, INIT: 26 };
/** FORGET, INTERRUPT and BATCH_FORGET have no reply. */
const UNANSWERED = [2, 36, 42];
const HEADER = { request: 40, reply: 16 } as const;
const MAX_WRITE = 128 << 10;
/** Each request wakes two threads, which costs more than copying the default of 128 KiB. */
const MAX_READ = 1 << 20;
const FLAG = { BIG_WRITES: 1 << 5, MAX_PAGES: 1 << 22 } as const;
const POLLIN = 1;
/** Milliseconds after which a wait for a request notices that the file was closed. */
const POLL_TIMEOUT = 200;

const { symbols: background } = Deno.dlopen("libc.so.6", {
  poll: { parameters: ["buffer", "u32", "i32"], result: "i32", nonblocking: true },
});

const OPTIONS =
  "fd=0,rootmode=100000,user_id=0,group_id=0,allow_other,default_permissions,nosuid,nodev," +
  `max_read=${MAX_READ}`;

/** The content of the file. A rejection becomes an I/O error. */
export interface FileContent {
  readonly size: number;
  /** Fills all of `target`. */
  readInto(offset: number, target: Uint8Array): Promise<void>;
  /** Writes all of the data. */
  write(offset: number, data: Uint8Array): Promise<void>;
}

/** Why this process cannot serve such a file, or null. */
export function whyNoFuse(): string | null {
  if (Deno.uid() !== 0) return "only root can mount a file system";
  try {
    closeSync(openSync("/dev/fuse", "r+"));
    return null;
  } catch {
    return '/dev/fuse cannot be opened. Run "modprobe fuse", or add that device to the container';
  }
}

/** One connection. When it is closed, or the process dies, all users of the file get errors. */
export class FuseFile implements AsyncDisposable {
  readonly #served: Promise<void>;
  readonly #content: FileContent;
  /** All replies use this buffer, because new memory for each read is slow. */
  readonly #reply = Buffer.alloc(HEADER.reply + MAX_READ);
  #fd = openSync("/dev/fuse", "r+");

  constructor(content: FileContent) {
    this.#content = content;
    this.#served = this.#serve();
  }

  /**
   * Mounts the file on an existing regular file, optionally in the mount namespace of a process. Only
   * mount(8) receives the connection. If the last process of a namespace held it, that process would
   * wait forever for its own unmount after the server has died.
   */
  async mount(path: string, pid?: number): Promise<void> {
    const [program, ...args] = [
      ...(pid === undefined ? [] : ["nsenter", "--mount", `--target=${pid}`]),
      ...inOwnDomain(["mount", "-i", "-n", "-t", "fuse", "-o", OPTIONS, "bascule", path]),
    ];
    // The runtime accepts a descriptor, although its types do not.
    const stdin = this.#fd as unknown as "inherit";
    const result = await spawnOrdinary(program!, { args, stdin, stderr: "piped" }).output();
    if (!result.success) throw new Error(new TextDecoder().decode(result.stderr).trim());
  }

  [Symbol.asyncDispose](): Promise<void> {
    this.close();
    return this.#served;
  }

  close(): void {
    if (this.#fd >= 0) closeSync(this.#fd);
    this.#fd = -1;
  }

  async #serve(): Promise<void> {
    const [input, watched] = [Buffer.alloc(MAX_WRITE + 4096), Int32Array.of(this.#fd, POLLIN)];
    while (this.#fd >= 0) {
      if (await background.poll(watched, 1, POLL_TIMEOUT) <= 0 || this.#fd < 0) continue;
      // The read must not block, because a request can be withdrawn after the poll. Set O_NONBLOCK
      // each time, because starting mount(8) clears it.
      setNonblocking(this.#fd, true);
      if (libc.read(this.#fd, input, input.length) < 0) {
        if (lastErrno() === ERRNO.ENODEV) return;
        // Until the file is mounted, poll(2) returns immediately.
        if (lastErrno() !== ERRNO.EAGAIN) await sleep(10);
        continue;
      }
      const opcode = input.readUInt32LE(4);
      if (UNANSWERED.includes(opcode)) continue;
      const result = await this.#perform(opcode, input.subarray(HEADER.request))
        .catch(() => ERRNO.EIO);
      this.#answer(input, result);
    }
  }

  #answer(request: Buffer, result: Uint8Array | number): void {
    const reply = this.#reply;
    const isError = typeof result === "number";
    const length = HEADER.reply + (isError ? 0 : result.length);
    // The header of a reply has the id of the request in the same place.
    request.copy(reply, 0, 0, HEADER.reply);
    reply.writeUInt32LE(length, 0);
    reply.writeInt32LE(isError ? -result : 0, 4);
    if (!isError && result.buffer !== reply.buffer) reply.set(result, HEADER.reply);
    // This fails only if the kernel no longer waits for the reply.
    libc.write(this.#fd, reply, length);
  }

  /** Resolves to the body of the reply, or to an error number. */
  async #perform(opcode: number, body: Buffer): Promise<Uint8Array | number> {
    const { size } = this.#content;
    const [offset, length] = [Number(body.readBigUInt64LE(8)), body.readUInt32LE(16)];
    switch (opcode) {
      case OPCODE.INIT:
        // These are the version, the limit of readahead, the flags, the limit of a write, and the
        // pages of a request.
        return fields(64, {
          0: 7,
          4: 28,
          8: body.readUInt32LE(8),
          12: FLAG.BIG_WRITES | FLAG.MAX_PAGES,
          20: MAX_WRITE,
          28: MAX_READ / 4096,
        });
      case OPCODE.GETATTR:
      case OPCODE.SETATTR:
        // These are the validity in seconds, the inode, size, sectors, mode and number of links.
        return fields(104, { 0: 3600, 16: 1, 24: size, 32: size / 512, 76: 0o100600, 80: 1 });
      case OPCODE.OPEN:
        return fields(16, {});
      case OPCODE.STATFS:
        // These are the block size, the longest name, and the fragment size.
        return fields(80, { 40: 4096, 44: 255, 48: 4096 });
      case OPCODE.READ: {
        const count = Math.max(0, Math.min(length, size - offset));
        const data = this.#reply.subarray(HEADER.reply, HEADER.reply + count);
        await this.#content.readInto(offset, data);
        return data;
      }
      case OPCODE.WRITE:
        if (offset + length > size) return ERRNO.ENOSPC;
        await this.#content.write(offset, body.subarray(40, 40 + length));
        return fields(8, { 0: length });
      default:
        // On ENOSYS, the kernel treats a flush as successful, and any other operation as
        // unsupported.
        return ERRNO.ENOSYS;
    }
  }
}

/** Encodes a structure from the offsets and values of its nonzero fields, which have 4 or 8 bytes. */
function fields(bytes: number, values: Readonly<Record<number, number>>): Uint8Array {
  const structure = Buffer.alloc(bytes);
  for (const [at, value] of Object.entries(values)) {
    structure.writeBigUInt64LE(BigInt(Math.ceil(value)), Number(at));
  }
  return structure;
}
