import assert from "node:assert/strict";
import { armWatchdog } from "../../src/os/device/watchdog.ts";

/** Provides a named pipe, and a function that reads what has been written to it. */
async function withPipe(test: (path: string, read: () => string) => void): Promise<void> {
  const folder = await Deno.makeTempDir({ prefix: "bascule-watchdog-" });
  const path = `${folder}/pipe`;
  await new Deno.Command("mkfifo", { args: [path] }).output();
  using pipe = Deno.openSync(path, { read: true, write: true });
  try {
    test(path, () => {
      const bytes = new Uint8Array(100);
      return new TextDecoder().decode(bytes.subarray(0, pipe.readSync(bytes) ?? 0));
    });
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
}

Deno.test("a program that reads a pipe can be the watchdog", () =>
  withPipe((path, read) => {
    const watchdog = armWatchdog(path, 7);
    assert.equal(watchdog.timeout, 7);
    watchdog.feed();
    watchdog.disarm();
    assert.equal(read(), "..V");
    const other = armWatchdog(path, 7);
    other.expire();
    other.restart();
    assert.equal(read(), ".R");
    other.disarm();
  }));

Deno.test("a named pipe without a reader is rejected as a watchdog", () =>
  withPipe((path) => {
    const lonely = `${path}-2`;
    new Deno.Command("mkfifo", { args: [lonely] }).outputSync();
    assert.throws(() => armWatchdog(lonely, 5), /ENXIO/);
  }));

Deno.test("a regular file is rejected as a watchdog and is not modified", async () => {
  const path = await Deno.makeTempFile();
  try {
    await Deno.writeTextFile(path, "somebody's disk");
    assert.throws(() => armWatchdog(path, 5), /is not a watchdog device/);
    assert.equal(await Deno.readTextFile(path), "somebody's disk");
    assert.throws(() => armWatchdog(`${path}-none`, 5), /ENOENT/);
  } finally {
    await Deno.remove(path);
  }
});
