/** A real disk that a test can make fail, hang and recover. */
import assert from "node:assert/strict";
import type { NbdConnection } from "../../src/nbd_client/nbd_connection.ts";
import { sleep } from "../../src/os/process/timers.ts";
import { formatReplica, MIB, must, randomBytes, type Rig } from "./fixtures.ts";
import type { Pair } from "./pair.ts";
import { readAt } from "../../src/disk/disk_content.ts";
import { closeDisk, openDisk } from "../../src/os/disk/files.ts";
import { pauseProcess } from "../pause.ts";
import { libc } from "../../src/os/libc.ts";

export const SIZE = 64 * MIB;
export const PIECE = 256 * 1024;
const WRITE_AND_WAIT = 7;
const FADV_DONTNEED = 4;

/** A replica's disk that is served through nbdfuse and the error filter of nbdkit. */
export class FailingDisk {
  path: string;
  readonly #trigger: string;
  readonly #mount: string;
  readonly #child: Deno.ChildProcess;

  private constructor(rig: Pick<Rig, "directory">, what: string) {
    const image = `${rig.directory}/real.img`;
    formatReplica(image, SIZE);
    this.#trigger = `${rig.directory}/trigger`;
    this.#mount = `${rig.directory}/fuse`;
    this.path = `${this.#mount}/nbd`;
    Deno.mkdirSync(this.#mount);
    const error = [`error-${what}=EIO`, `error-${what}-rate=100%`, `error-file=${this.#trigger}`];
    const server = ["nbdkit", "-s", "--exit-with-parent", "--filter=error", "file", image];
    this.#child = new Deno.Command("nbdfuse", {
      args: [this.#mount, "--command", ...server, ...error],
      stdin: "null",
      stdout: "null",
      stderr: "null",
    }).spawn();
  }

  static async with(
    rig: Pick<Rig, "directory">,
    what: "pwrite" | "pread",
    test: (disk: FailingDisk) => Promise<void>,
    device = false,
  ) {
    const disk = new FailingDisk(rig, what);
    let loop: string | null = null;
    try {
      for (let tries = 0; !exists(disk.path); tries++) {
        assert.ok(tries < 200, "nbdfuse does not mount");
        await sleep(25);
      }
      // I/O on a hung file system can block the calling thread, whereas I/O on a device only
      // completes late.
      if (device) loop = (await must("losetup", ["--find", "--show", disk.path])).trim();
      if (loop !== null) disk.path = loop;
      await test(disk);
    } finally {
      disk.hangs = false;
      if (loop !== null) disk.cache = null;
      if (loop !== null) await must("losetup", ["--detach", loop]);
      // Unmount lazily and kill the server, which would otherwise wait forever for the Worker to
      // close the disk.
      await must("fusermount3", ["-u", "-z", disk.#mount]);
      try {
        disk.#child.kill("SIGKILL");
      } catch {
        // The disk was closed, so the server has exited.
      }
      await disk.#child.status;
    }
  }

  fail(): void {
    Deno.writeTextFileSync(this.#trigger, "");
  }

  repair(): void {
    Deno.removeSync(this.#trigger);
  }

  /** Lets the writeback of a range that was blank fail, and evicts its pages. */
  loseWrite(at: number, length: number, path = this.path): void {
    using cleanup = new DisposableStack();
    const fd = cleanup.adopt(openDisk(path), closeDisk);
    this.fail();
    libc.sync_file_range(fd, at, length, WRITE_AND_WAIT);
    this.repair();
    // A page stays in the cache while the kernel still holds a reference to it.
    for (let tries = 0;; tries++) {
      assert.ok(tries < 1000, "the write was not lost");
      libc.posix_fadvise(fd, at, 4 * MIB, FADV_DONTNEED);
      if (readAt(path, at, length).every((byte) => byte === 0)) return;
      libc.poll(null, 0, 5);
    }
  }

  /**
   * Limits the dirty page cache of the loop device, as on a machine with little memory. Writes
   * beyond the limit wait for the disk. Null removes the limit.
   */
  set cache(bytes: number | null) {
    const bdi = `/sys/block/${this.path.replace("/dev/", "")}/bdi`;
    Deno.writeTextFileSync(`${bdi}/strict_limit`, bytes === null ? "0" : "1");
    if (bytes === null) Deno.writeTextFileSync(`${bdi}/max_ratio`, "100");
    else Deno.writeTextFileSync(`${bdi}/max_bytes`, `${bytes}`);
  }

  /** Makes the disk hang or resume. */
  set hangs(silent: boolean) {
    if (silent) pauseProcess(this.#child.pid);
    else this.#child.kill("SIGCONT");
  }
}

function exists(path: string): boolean {
  try {
    return Deno.statSync(path).isFile;
  } catch {
    return false;
  }
}

/** Writes `count` pieces of random data, four at a time, and returns the data. */
export async function writePieces(client: NbdConnection, first: number, count: number) {
  const data = randomBytes(count * PIECE);
  for (let n = 0; n < count; n += 4) {
    const jobs = [n, n + 1, n + 2, n + 3].filter((one) => one < count).map((one) =>
      client.write((first + one) * PIECE, data.subarray(one * PIECE, (one + 1) * PIECE))
    );
    await Promise.all(jobs);
  }
  return data;
}

/** Reads a range directly from a replica's backing file. */
export function readDisk(path: string, offset: number, length: number): Uint8Array {
  return Deno.readFileSync(path).subarray(offset, offset + length);
}

/**
 * Makes the simulated cluster grant the Primary's request to remove itself from the in-sync set.
 */
export function allowDetach(pair: Pair): void {
  const { a } = pair;
  const before = a.onAsk;
  a.onAsk = (ask) => {
    if (ask.type !== "shrink" || ask.replicaId !== a.report.replicaId) return before(ask);
    pair.asked.push(ask);
    pair.upToDate = pair.upToDate.filter((id) => id !== ask.replicaId);
    pair.version++;
    const { epoch, version, record } = pair;
    a.worker.sendCommand({ type: "record", epoch, version, mine: true, record });
    pair.b.worker.sendCommand({ type: "record", epoch, version, mine: false, record });
  };
}
