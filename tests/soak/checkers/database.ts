/** Checks that nothing costs a write to the database, a stored file or a byte of a foreign disk. */
import { Buffer } from "node:buffer";
import { sh } from "../../shell.ts";
import { DatabaseClient } from "../clients.ts";
import { foreignDiskOf } from "../features/mistakes.ts";
import { FileClient, SAFE_AGE } from "../file_client.ts";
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

/** A file that was closed and renamed without fsync is whole, unless a crash followed soon after. */
export const files: CheckerFactory = (site, find) => {
  const client = site.clients.find((each) => each instanceof FileClient)!;
  return {
    watch() {
      site.report.counts["files stored"] = client.stored;
      const ages = client.lostAges.splice(0);
      if (ages.length === 0 || site.maySplit) return;
      const oldest = Math.max(...ages);
      const loss = `${client.name} has lost ${ages.length} files, the oldest at the age ${oldest}`;
      if (oldest < SAFE_AGE) site.report.log(loss);
      else find(`${loss}, but a file must survive from the age ${SAFE_AGE}`);
    },
    async sabotage() {
      await becomes(site.limits.repair, () => client.damage());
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
