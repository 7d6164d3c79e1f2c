import assert from "node:assert/strict";
import { randomFillSync } from "node:crypto";
import { Manifest, OBJECT_BYTES, sumOf } from "../../src/backup/manifest.ts";
import { localTransport, Repository, type Transport } from "../../src/backup/repository.ts";
import { backUp, type Base, restorable, restore } from "../../src/backup/transfer.ts";

/** Two ranges of data, one of zeroes, and a short one. */
function randomImage(): Uint8Array {
  const bytes = new Uint8Array(3 * OBJECT_BYTES + 4096);
  for (const index of [0, 1, 3]) randomFillSync(bytes, index * OBJECT_BYTES, 4096);
  return bytes;
}

const imageOf = (bytes: Uint8Array) => ({
  read: (offset: number, length: number) => Promise.resolve(bytes.slice(offset, offset + length)),
  write: (offset: number, data: Uint8Array) => Promise.resolve(bytes.set(data, offset)),
});

function save(repository: Repository, bytes: Uint8Array, base: Base | null = null) {
  const snapshot = { id: "1", name: "a", at: 0, kind: "backup", frozen: true, size: bytes.length };
  const manifest = new Manifest({ cluster: "web", snapshot, increments: 0 });
  return backUp(repository, imageOf(bytes), manifest, base, () => {});
}

async function expectBackup(repository: Repository, id: number, bytes: Uint8Array): Promise<void> {
  const target = new Uint8Array(bytes.length).fill(9);
  await restore(repository, await restorable(repository, id), imageOf(target), () => {});
  assert.equal(sumOf(target), sumOf(bytes));
}

const open = (root: string) => Repository.open(localTransport(root), "data", "write");

function test(name: string, body: (root: string) => Promise<void>): void {
  Deno.test(name, async () => {
    const root = await Deno.makeTempDir();
    await body(root).finally(() => Deno.remove(root, { recursive: true }));
  });
}

test("an incremental backup reads only changed and grown ranges, and outlives its base", async (root) => {
  await using repository = await open(root);
  const first = randomImage();
  await save(repository, first);
  const second = new Uint8Array(first.length + 4096).fill(5);
  second.set(first);
  second[0]! ^= 1;
  const base = { manifest: await repository.manifest(1), changed: Uint8Array.of(1, 0, 0, 0) };
  assert.equal((await save(repository, second, base)).readBytes, OBJECT_BYTES + 8192);
  await expectBackup(repository, 1, first);
  await repository.prune(1);
  assert.deepEqual(await repository.verify(), { backups: 1, objects: 3, damaged: [] });
  await expectBackup(repository, 2, second);
});

test("a backup that is interrupted at any request harms nothing and is resumed", async (root) => {
  let previous: [number, Uint8Array] | undefined;
  for (let requests = 1; requests <= 8; requests++) {
    const [bytes, inner] = [randomImage(), localTransport(root)];
    let left = requests;
    const transport: Transport = {
      ...inner,
      exchange: (request) =>
        left-- > 0 ? inner.exchange(request) : Promise.reject(new Error("cut")),
    };
    await assert.rejects(save(await Repository.open(transport, "data", "write"), bytes), /cut/);
    await transport.close();
    await using repository = await open(root);
    if (previous) await expectBackup(repository, ...previous);
    const { id, sentBytes } = await save(repository, bytes);
    assert.deepEqual([id, sentBytes === 0], [requests, requests === 8]);
    previous = [id, bytes];
  }
});

test("damage is never restored, and the next backup after a verification repairs it", async (root) => {
  await using repository = await open(root);
  const bytes = randomImage();
  await save(repository, bytes);
  const manifest = await repository.manifest(1);
  const sum = manifest.get(1)!;
  await Deno.truncate(`${root}/data/objects/${sum.slice(0, 2)}/${sum}`, 100);
  await assert.rejects(expectBackup(repository, 1, bytes), /is damaged/);
  assert.deepEqual((await repository.verify()).damaged, [1]);
  await assert.rejects(restorable(repository, 1), /objects are missing/);
  await save(repository, bytes, { manifest, changed: new Uint8Array(4) });
  await expectBackup(repository, 1, bytes);
  await Deno.truncate(`${root}/data/backups/2`, 200);
  await assert.rejects(restorable(repository, 2), /manifest of backup 2 is damaged/);
  await repository.prune(1);
  assert.deepEqual(await repository.verify(), { backups: 1, objects: 3, damaged: [2] });
});

test("a repository refuses a second writer, invalid names and unknown content", async (root) => {
  {
    await using repository = await open(root);
    await assert.rejects(open(root), /another command/);
    await assert.rejects(repository.get("../format"), /sum is not valid/);
    await assert.rejects(repository.put("1".repeat(64), Uint8Array.of(1)), /arrived damaged/);
  }
  await assert.rejects(Repository.open(localTransport(`${root}/data`), "..", "write"), /not valid/);
  await assert.rejects(open(`${root}/absent`), /does not exist/);
  await Deno.writeTextFile(`${root}/data/format`, "bascule backup 2\n");
  await assert.rejects(open(root), /unsupported format/);
  await Deno.remove(`${root}/data/format`);
  await assert.rejects(open(root), /already contains other files/);
});
