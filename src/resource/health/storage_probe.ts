/** Finds out whether a service that does not answer may be waiting for its storage. */
import { boundedQuery } from "../process/bounded_query.ts";
import { Child } from "../process/child.ts";

/** A file system counts as stalled if a write takes longer than these milliseconds. */
export const STORAGE_TIME = 3000;

/**
 * The change of the access time waits for a frozen file system, and the sync waits for its device.
 * Neither creates a file among the service's data.
 */
const WRITE = 'touch -a -c "$1" && sync "$1"';

/** Writes from child processes, of which at most one waits for each file system. */
export class StorageProbe {
  readonly #queries = new Map<string, () => Promise<boolean>>();

  /** Resolves to the first of these mount points that does not complete a write in time, if any. */
  async stalled(paths: readonly string[]): Promise<string | undefined> {
    const results = await Promise.all(paths.map((path) => {
      if (!this.#queries.has(path)) {
        this.#queries.set(path, boundedQuery(() => write(path), false, () => STORAGE_TIME));
      }
      return this.#queries.get(path)!();
    }));
    return paths[results.indexOf(false)];
  }
}

/** An error, as on a read-only file system, also shows that nothing waits. */
async function write(path: string): Promise<true> {
  const command = ["sh", "-c", WRITE, "sh", path];
  const child = await Child.spawn({ command, environment: {}, onLine: () => {} }).catch(() => null);
  await child?.exited;
  await child?.outputEnded();
  return true;
}
