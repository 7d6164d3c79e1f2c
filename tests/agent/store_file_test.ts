import assert from "node:assert/strict";
import { releaseDisk } from "../../src/agent/disk/disk.ts";
import { createStore, openStore } from "../../src/agent/disk/store_file.ts";
import { configOf, SAMPLE } from "../config/sample.ts";

Deno.test("creating a store destroys nothing unless it is forced", () => {
  const volume = { ...configOf(SAMPLE).volumes[0]!, size: 8 << 20 };
  const path = Deno.makeTempFileSync();
  try {
    Deno.writeTextFileSync(path, "precious");
    assert.throws(() => createStore(volume, path, false), /holds data/);
    assert.equal(Deno.readTextFileSync(path), "precious");
    assert.equal(createStore(volume, path, true), 2 << 20);
    assert.equal(createStore(volume, path, false), null);
    assert.throws(() => createStore({ ...volume, name: "b" }, path, false), /of volume data/);
    const { fd } = openStore(path);
    assert.throws(() => openStore(path), /is in use/);
    releaseDisk(fd);
  } finally {
    Deno.removeSync(path);
  }
  assert.throws(() => openStore(path), /does not exist/);
});
