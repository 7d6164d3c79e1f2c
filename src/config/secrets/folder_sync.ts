/** Makes directory entries survive a power failure. A node that loses its key file cannot start. */
import { dirname } from "node:path";

/** Creates the missing directories above a path durably. */
export function createFolderOf(path: string): void {
  const folder = dirname(path);
  try {
    return void Deno.statSync(folder);
  } catch (error) {
    if (!(error instanceof Deno.errors.NotFound)) throw error;
  }
  createFolderOf(folder);
  Deno.mkdirSync(folder, { recursive: true, mode: 0o755 });
  syncFolderOf(folder);
}

/** Makes the creation, renaming or removal of a path durable. */
export function syncFolderOf(path: string): void {
  using folder = Deno.openSync(dirname(path));
  folder.syncSync();
}
