/** A mounted file system on a replicated volume, whose flusher can be turned on and off. */
import { existsSync } from "node:fs";
import { blockDeviceNumber } from "../../../src/os/disk/mount_table.ts";
import { sleep } from "../../../src/os/process/timers.ts";
import { Flusher } from "../../../src/resource/flush/flusher.ts";
import { permitOf, revoke } from "../../../src/resource/flush/permit.ts";
import type { Cluster } from "../../../tests/e2e/cluster.ts";
import { must, run } from "../../../tests/e2e/network.ts";
import { flusher } from "../../../tests/resource/flush/fixtures.ts";
import type { Disk } from "../commit/pairs.ts";

/** The first flush and the compilation of its code precede a measurement. */
const WARM_UP_MS = 1200;

/** The kernel reaches the volume through nbdfuse and a loop device, so it needs no NBD driver. */
export class Site {
  readonly path: string;
  readonly #flusher = new Flusher(import.meta.resolve("../../../main.ts"));

  private constructor(readonly directory: string, readonly device: string, readonly peer: Disk) {
    this.path = `${directory}/mnt`;
  }

  static async open(cluster: Cluster, peer: Disk, cleanup: AsyncDisposableStack): Promise<Site> {
    const { directory } = cluster.network;
    for (const name of ["fuse", "mnt"]) Deno.mkdirSync(`${directory}/${name}`);
    const file = `${directory}/fuse/disk`;
    const args = ["-C", "1", file, `nbd+unix:///data?socket=${cluster.alpha.socket}`];
    const server = new Deno.Command("nbdfuse", { args }).spawn();
    cleanup.defer(async () => {
      await run(["umount", "--lazy", `${directory}/fuse`]);
      await server.status;
    });
    await cluster.until("nbdfuse serves the volume", () => existsSync(file));
    const device = (await must(["losetup", "--find", "--show", "--direct-io=on", file])).trim();
    cleanup.defer(async () => {
      await run(["umount", "--lazy", `${directory}/mnt`]);
      await must(["losetup", "--detach", device]);
    });
    return new Site(directory, device, peer);
  }

  /** Replaces the file system with an empty one, and mounts it. */
  async format(type: string): Promise<void> {
    await run(["umount", this.path]);
    const options = type === "xfs" ? ["-fK"] : ["-F", "-E", "nodiscard,lazy_itable_init=0"];
    await must([`mkfs.${type}`, "-q", ...options, this.device]);
    await must(["mount", this.device, this.path]);
  }

  async remount(): Promise<void> {
    await must(["sh", "-c", 'until umount "$0"; do sleep 0.1; done', this.path]);
    await must(["mount", this.device, this.path]);
  }

  async sync(): Promise<void> {
    await must(["sync", "-f", this.path]);
  }

  /** Runs `work` while the file system is being flushed. */
  async flushed<T>(work: () => Promise<T>): Promise<T> {
    const permit = permitOf(this.directory, this.path);
    try {
      using _flushing = this.#flusher.add({
        ...{ path: this.path, source: this.device, permit },
        device: (await blockDeviceNumber(this.device))!,
        isEnabled: () => true,
        log() {},
      });
      await flusher();
      await sleep(WARM_UP_MS);
      return await work();
    } finally {
      await revoke(permit, new AbortController().signal);
    }
  }
}
