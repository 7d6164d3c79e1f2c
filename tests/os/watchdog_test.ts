import assert from "node:assert/strict";
import { armWatchdog } from "../../src/os/device/watchdog.ts";

/** A named pipe, and what was written to it so far. */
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

Deno.test("a pipe that nobody reads is no watchdog", () =>
  withPipe((path) => {
    const lonely = `${path}-2`;
    new Deno.Command("mkfifo", { args: [lonely] }).outputSync();
    assert.throws(() => armWatchdog(lonely, 5), /ENXIO/);
  }));

Deno.test("what is no watchdog is refused and left as it is", async () => {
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
