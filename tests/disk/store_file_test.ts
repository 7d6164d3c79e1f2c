import assert from "node:assert/strict";
import { createStore } from "../../src/disk/store_file.ts";
import { closeInBackground, openInBackground } from "../../src/os/disk/background_open.ts";
import { configOf, SAMPLE } from "../config/sample.ts";

Deno.test("creating a store destroys nothing unless it is forced", async () => {
  const volume = { ...configOf(SAMPLE).volumes[0]!, size: 8 << 20 };
  const path = Deno.makeTempFileSync();
  try {
    Deno.writeTextFileSync(path, "precious");
    assert.throws(() => createStore(volume, path, false), /holds data/);
    assert.equal(Deno.readTextFileSync(path), "precious");
    assert.equal(createStore(volume, path, true), 2 << 20);
    assert.equal(createStore(volume, path, false), null);
    assert.throws(() => createStore({ ...volume, name: "b" }, path, false), /of volume data/);
    const store = await openInBackground(path, 0);
    assert.ok("fd" in store && store.bytes === 2 << 20);
    assert.match(JSON.stringify(await openInBackground(path, 1)), /is in use/);
    await closeInBackground(store.fd);
    // mkswap writes only the first page, so the second copy of the header remains.
    using file = Deno.openSync(path, { write: true });
    file.writeSync(new TextEncoder().encode("SWAPSPACE2".padStart(4096, "\0")));
    assert.throws(() => createStore(volume, path, false), /holds swap space/);
  } finally {
    Deno.removeSync(path);
  }
  assert.deepEqual(await openInBackground(path, 0), {
    problem: `${path} does not exist`,
    cause: "disk-missing",
  });
});
