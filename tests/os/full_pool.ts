/** Occupies all threads of the runtime's pool, as reads from a hung mount would. */
import assert from "node:assert/strict";
import { Fifo } from "../../src/os/process/fifo.ts";

/** Fails unless `work` finishes while the pool is full. */
export async function withFullPool(work: () => Promise<void>): Promise<void> {
  const directory = Deno.makeTempDirSync();
  const path = `${directory}/pipe`;
  Fifo.create(path).close();
  // Opening a named pipe blocks until it has a writer.
  const jobs = Array.from({ length: 256 }, async () => (await Deno.open(path)).close());
  let [wasFull, writer]: [boolean, Deno.FsFile?] = [true];
  const last = Deno.stat("/").then(() => wasFull = false);
  const release = () => writer ??= Deno.openSync(path, { read: true, write: true });
  const timer = setTimeout(release, 20_000);
  try {
    await work();
    assert.ok(wasFull, "the work waited for the pool");
  } finally {
    clearTimeout(timer);
    using _writer = release();
    await Promise.all([...jobs, last]);
    Deno.removeSync(directory, { recursive: true });
  }
}
