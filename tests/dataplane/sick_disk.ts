/** A block device whose single sectors fail or rot below the page cache. */
import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import { readAt } from "../../src/disk/disk_content.ts";
import { writeAt } from "../../src/os/disk/durable_file.ts";
import { closeDisk, dropPageCache, openDisk } from "../../src/os/disk/files.ts";
import { childrenOf } from "../../src/os/process/process.ts";

/** What a test with a {@linkcode SickDisk} needs. */
export const SICK_DISK_NEEDS = [
  ...["root", "unshare", "losetup"],
  ...["/usr/bin/python3", "/dev/fuse", "/dev/loop-control"],
];
const SECTOR = 512;

/**
 * Keeps the device until standard input ends, which also happens if the test is killed. The server
 * dies first, which releases every process that waits for the device.
 */
const SCRIPT = `: >"$2/file"
  /usr/bin/python3 -SE "$0" "$1" "$2" >/dev/null & server=$!
  trap 'kill -9 $server 2>&-; wait; [ -z "$loop" ] || losetup --detach "$loop"' EXIT
  trap exit HUP INT TERM
  until [ -s "$2/file" ]; do kill -0 $server && sleep 0.02 || exit; done
  loop=$(losetup --find --show --direct-io=on "$2/file") || exit
  echo "$loop"; exec >/dev/null; read -r _`;

/** A loop device above `sick_disk.py`. All offsets are in bytes. */
export class SickDisk implements AsyncDisposable {
  readonly #folder: string;
  readonly #child: Deno.ChildProcess;

  private constructor(
    /** The block device. */
    readonly path: string,
    /** The file below the device. It has no faults, and lacks the writes that are still cached. */
    readonly medium: string,
    child: Deno.ChildProcess,
  ) {
    this.#folder = `${medium}.faults`;
    this.#child = child;
  }

  /** Serves the file `medium`. With `bytes`, a blank file of that size is created first. */
  static async attach(medium: string, bytes?: number): Promise<SickDisk> {
    if (bytes !== undefined) {
      using file = Deno.createSync(medium);
      file.truncateSync(bytes);
    }
    Deno.mkdirSync(`${medium}.faults/bad`, { recursive: true });
    const server = `${import.meta.dirname}/sick_disk.py`;
    const child = new Deno.Command("unshare", {
      args: ["--mount", "sh", "-c", SCRIPT, server, medium, `${medium}.faults`],
      ...{ stdin: "piped", stdout: "piped", detached: true } as const,
    }).spawn();
    const disk = new SickDisk((await new Response(child.stdout).text()).trim(), medium, child);
    if (disk.path === "") await disk[Symbol.asyncDispose]();
    assert.ok(disk.path, `${medium} cannot be attached`);
    return disk;
  }

  /** The offsets of the sectors that are still unreadable. */
  get badSectors(): number[] {
    return Array.from(Deno.readDirSync(`${this.#folder}/bad`), ({ name }) => Number(name))
      .sort((one, other) => one - other);
  }

  /** Makes every request fail, or ends that outage. */
  set isOffline(isOffline: boolean) {
    if (isOffline) Deno.writeTextFileSync(`${this.#folder}/offline`, "");
    else rmSync(`${this.#folder}/offline`, { force: true });
  }

  /** Limits the disk like a hard disk. Adjacent blocks can share a request of up to 128 KiB. */
  set requestsPerSecond(rate: number) {
    Deno.writeTextFileSync(`${this.#folder}/rate`, `${rate}`);
  }

  /** SIGSTOP makes all requests wait until SIGCONT. SIGKILL makes them fail permanently. */
  signal(name: Deno.Signal): void {
    for (const server of childrenOf(this.#child.pid)) Deno.kill(server, name);
  }

  /** Gives the disk a volatile write cache. One that lies answers a flush without executing it. */
  set cache(kind: "honest" | "lying") {
    Deno.writeTextFileSync(`${this.#folder}/cache`, kind === "lying" ? kind : "");
  }

  /** Makes a sector unreadable until it is written. Each read of it fails after `delayMs`. */
  breakSector(offset: number, delayMs = 0): void {
    Deno.writeTextFileSync(this.#markOf(offset), `${delayMs}`);
  }

  /** Makes a sector readable again, with its former content. */
  restoreSector(offset: number): void {
    rmSync(this.#markOf(offset), { force: true });
  }

  /** Inverts four bytes on the medium. Reads of them succeed. */
  rot(offset: number): void {
    using file = Deno.openSync(this.medium, { write: true });
    writeAt(file, offset, readAt(this.medium, offset, 4).map((byte) => ~byte));
  }

  /** Evicts the clean pages of the device, or of a file on it, so that reads meet the faults. */
  dropCache(path = this.path): void {
    using cleanup = new DisposableStack();
    dropPageCache(cleanup.adopt(openDisk(path, { readOnly: true }), closeDisk));
  }

  /** A process that still has the device open gets errors from now on. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.#child.stdin.close();
    await this.#child.status;
  }

  #markOf(offset: number): string {
    return `${this.#folder}/bad/${offset - offset % SECTOR}`;
  }
}
