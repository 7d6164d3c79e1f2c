/** The copies of a guest's firmware state, with real files and a volume in memory. */
import assert from "node:assert/strict";
import { gunzipSync } from "node:zlib";
import { Archive } from "../../../src/resource/vm/firmware/archive.ts";
import { openExport } from "../../../src/resource/vm/firmware/export_blocks.ts";
import { fileStore, volumeStore } from "../../../src/resource/vm/firmware/store.ts";
import type { VmResource } from "../../../src/config/types.ts";
import { idleContext } from "../../../src/resource/host/prerequisites.ts";
import { adoptionOf, withOrigin } from "../../../src/resource/vm/marks.ts";
import { FirmwareKeeper } from "../../../src/resource/vm/firmware_keeper.ts";
import { parseRoot } from "../../../src/resource/vm/xml.ts";

const { signal } = new AbortController();

class Volume {
  readonly bytes = new Uint8Array(4 << 20);
  /** The number of sectors that are written before the power fails. */
  sectors = Infinity;
  readonly store = volumeStore("firmware", () =>
    Promise.resolve({
      read: (offset, length) => Promise.resolve(this.bytes.slice(offset, offset + length)),
      write: (offset, bytes) => {
        for (let at = 0; at < bytes.length; at += 512) {
          if (this.sectors-- <= 0) return Promise.reject(new Error("power cut"));
          this.bytes.set(bytes.subarray(at, at + 512), offset + at);
        }
        return Promise.resolve();
      },
      [Symbol.dispose]() {},
    }));
}

/**
 * Simulates two nodes that use the same path in turn. `file` holds a node's version of the file, or
 * null if the file is missing on that node.
 */
function nodesOf(volume?: Volume) {
  const directory = Deno.makeTempDirSync();
  const path = `${directory}/tpm`;
  const node = (name: string) => ({
    file: null as string | null,
    async run(action: "restore" | "save" | "expectMigration", written?: string) {
      this.file = written ?? this.file;
      Deno.writeTextFileSync(path, this.file ?? "");
      if (this.file === null) Deno.removeSync(path);
      await new Archive(`${directory}/${name}`, volume?.store)[action]([path], signal);
      return this.file = await Deno.readTextFile(path).catch(() => null);
    },
    history: () =>
      [...Deno.readDirSync(`${directory}/${name}/history`)].map((entry) =>
        String(gunzipSync(Deno.readFileSync(`${directory}/${name}/history/${entry.name}`)))
      ),
  });
  const remove = () => Deno.removeSync(directory, { recursive: true });
  return { directory, path, a: node("a"), b: node("b"), [Symbol.dispose]: remove };
}

Deno.test("firmware: an interrupted write leaves the old or the new record", async () => {
  for (const old of ["", "old"]) {
    for (let sectors = 0; sectors <= 24; sectors += 3) {
      const [volume, next] = [new Volume(), "new".repeat(1300)];
      if (old) await volume.store.write(old, signal);
      volume.sectors = sectors;
      const allowed = await volume.store.write(next, signal).then(() => [next], () => [old, next]);
      assert.ok(allowed.includes(await volume.store.read(signal)));
    }
  }
});

Deno.test("firmware: a volume with other or damaged data is refused", async () => {
  const { bytes, store } = new Volume();
  bytes[65_600] = 1;
  await assert.rejects(store.write("x", signal), /contains other data/);
  bytes.fill(0);
  await store.write("~", signal);
  bytes[bytes.indexOf(0x7e)] = 0;
  await assert.rejects(store.read(signal), /is damaged/);
});

Deno.test("firmware: a boot uses the newest state, and keeps the state that it replaces", async () => {
  const volume = new Volume();
  using nodes = nodesOf(volume);
  const { a, b } = nodes;
  assert.equal(await a.run("restore", "1"), "1");
  await a.run("save");
  assert.equal(await b.run("restore", "other"), "1");
  assert.ok(b.history().includes("other"));
  await b.run("save", "2");
  assert.equal(await a.run("restore", "unsaved before the failover"), "2");

  volume.sectors = 0;
  await assert.rejects(a.run("save", "3"));
  volume.sectors = Infinity;
  a.file = null;
  assert.equal(await a.run("restore"), "3");
  await a.run("save");
  assert.equal(await b.run("restore"), "3");
});

Deno.test("firmware: files that libvirt or a power cut has destroyed are restored", async () => {
  for (const volume of [new Volume(), undefined]) {
    using nodes = nodesOf(volume);
    const { a } = nodes;
    await a.run("save", "key");
    for (a.file of [null, "", "\0\0\0"]) {
      await a.run("save");
      assert.equal(await a.run("restore"), "key");
    }
    await a.run("expectMigration");
    await a.run("expectMigration", "blank after a failed migration");
    assert.equal(await a.run("restore"), "key");
  }
});

Deno.test("firmware: an adopted guest boots elsewhere only with its replicated state", async () => {
  using nodes = nodesOf();
  const { directory, path } = nodes;
  const text = `<domain><name>g</name><os><nvram>${path}</nvram></os></domain>`;
  const definition = await withOrigin(text, "a");
  const domain = await parseRoot(definition);
  const storage = { volumes: [], paths: { state: directory, runtime: directory } };
  const vm = { name: "g", state: { directory } } as VmResource;
  const keeper = new FirmwareKeeper(vm, { ...idleContext("b"), storage });
  await assert.rejects(keeper.restore(definition, signal), /only a, .* has its UEFI variables/);

  Deno.writeTextFileSync(path, "variables");
  await new Archive(`${directory}/a`, fileStore(`${directory}/g.firmware.json`), adoptionOf(domain))
    .save(
      [path],
      signal,
    );
  Deno.removeSync(path);
  await fileStore(`${directory}/guests/g/firmware.json`).write("damaged", signal);
  await keeper.restore(definition, signal);
  assert.equal(Deno.readTextFileSync(path), "variables");
});

Deno.test("firmware: neither an old copy nor an earlier adoption replaces adopted state", async () => {
  // Breaks when a domain was once defined on both hosts, or is adopted again after an undo.
  using nodes = nodesOf();
  const { directory, path } = nodes;
  const text = `<domain><name>g</name><os><nvram>${path}</nvram></os></domain>`;
  const vm = { name: "g", state: { directory } } as VmResource;
  // The resource has previously run a guest that was not adopted.
  Deno.writeTextFileSync(path, "predecessor");
  await new Archive(`${directory}/b/guests/g`, fileStore(`${directory}/g.firmware.json`)).save([
    path,
  ], signal);
  for (const adopted of ["first", "second"]) {
    const definition = await withOrigin(text, "a", [new TextEncoder().encode(adopted)]);
    const domain = await parseRoot(definition);
    const run = async (node: string, found: string) => {
      const storage = { volumes: [], paths: { state: `${directory}/${node}`, runtime: directory } };
      Deno.writeTextFileSync(path, found);
      await new FirmwareKeeper(vm, { ...idleContext(node), storage }).restore(definition, signal);
      const booted = Deno.readTextFileSync(path);
      Deno.writeTextFileSync(path, `${booted} ${node}`);
      const store = fileStore(`${directory}/g.firmware.json`);
      await new Archive(`${directory}/${node}/guests/g`, store, adoptionOf(domain)).save(
        [path],
        signal,
      );
      return booted;
    };
    await assert.rejects(run("b", "old"), /only a, /);
    assert.equal(await run("a", adopted), adopted);
    assert.equal(await run("b", "old"), `${adopted} a`);
  }
});

Deno.test("firmware: an abort ends the wait for a volume that does not respond", async () => {
  // Breaks when a frozen volume can block the start or the stop of a guest.
  using nodes = nodesOf();
  using listener = Deno.listen({ transport: "unix", path: nodes.path });
  const limit = new AbortController();
  const opening = openExport(nodes.path, "firmware", limit.signal);
  using peer = await listener.accept();
  await peer.write(new TextEncoder().encode("NBDMAGICIHAVEOPT\0\x03"));
  await peer.read(new Uint8Array(4));
  limit.abort("timed out");
  await assert.rejects(opening, /cannot access volume firmware: .*timed out/);
});
