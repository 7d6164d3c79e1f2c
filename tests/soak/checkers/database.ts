/** Checks that no mistake costs a write to the database, or a byte of somebody else's disk. */
import { Buffer } from "node:buffer";
import { sh } from "../../shell.ts";
import { DatabaseClient } from "../clients.ts";
import { foreignDiskOf } from "../features/mistakes.ts";
import type { CheckerFactory } from "../types.ts";
import { becomes } from "../waiting.ts";

/** Every answer of the database contains every write that it has acknowledged. */
export const commits: CheckerFactory = (site, find) => {
  const client = site.clients.find((each) => each instanceof DatabaseClient)!;
  return {
    watch() {
      site.report.counts["commits"] = client.commits;
      for (const loss of client.losses.splice(0)) if (!site.maySplit) find(loss);
    },
    async sabotage() {
      await becomes(site.limits.repair, () => client.mark(client.commits - 1, "-"));
    },
  };
};

/** A disk that is not a replica keeps its bytes. */
export const foreignDisks: CheckerFactory = (site, find) => {
  const original = Deno.readFileSync(`${site.directory}/archive.ext4`);
  // The descriptors follow the disks when their names change.
  const disks = site.servers.map((server) => ({
    name: server.name,
    file: Deno.openSync(foreignDiskOf(server)),
    checkedAt: 0,
  }));
  return {
    // This is not left to `inspect`, because a cluster with such a fault may be beyond repair.
    watch() {
      for (const disk of disks) {
        const { mtime, size } = disk.file.statSync();
        if (mtime!.getTime() < disk.checkedAt - 1000) continue;
        disk.checkedAt = Date.now();
        const bytes = new Uint8Array(size);
        disk.file.seekSync(0, Deno.SeekMode.Start);
        disk.file.readSync(bytes);
        if (Buffer.compare(bytes, original) !== 0) find(`${disk.name} wrote to a foreign disk`);
      }
    },
    async sabotage() {
      await sh("/", `echo | dd of=${foreignDiskOf(site.servers[0]!)} conv=notrunc`);
    },
  };
};
