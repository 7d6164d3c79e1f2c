import assert from "node:assert/strict";
import { addKey, createKeyFile } from "../../src/config/secrets/key_file.ts";
import { createFolderOf } from "../../src/os/disk/durable_file.ts";
import { withDirectory } from "../status/fixtures.ts";

/** The inodes that `work` syncs, in order. */
function syncedBy(work: () => void): (number | null)[] {
  const { prototype, prototype: { syncSync } } = Deno.FsFile;
  const inodes: (number | null)[] = [];
  prototype.syncSync = function () {
    inodes.push(this.statSync().ino);
    syncSync.call(this);
  };
  try {
    work();
  } finally {
    prototype.syncSync = syncSync;
  }
  return inodes;
}

withDirectory("a key file is synced together with its directories", async (dir) => {
  // Breaks when a power failure takes back a key that the other nodes already use.
  const [folder, key] = [`${dir}/a/b`, `${dir}/a/b/key`];
  const inodes = (...paths: string[]) =>
    Promise.all(paths.map(async (path) => (await Deno.stat(path)).ino));
  assert.deepEqual(syncedBy(() => createFolderOf(key)), await inodes(dir, `${dir}/a`));
  assert.deepEqual(syncedBy(() => createKeyFile(key)), await inodes(key, folder));
  assert.deepEqual(syncedBy(() => addKey(key)), await inodes(key, folder));
});
