import assert from "node:assert/strict";
import { sleep } from "../../src/os/process/timers.ts";
import { standStill } from "../os/stand_still.ts";
import { randomBytes } from "node:crypto";
import { BusyError, RANGE_BYTES, sumOf } from "../../src/backup/patch.ts";
import { BackupReceiver } from "../../src/backup/receiver.ts";
import { OffsiteReceiver } from "../../src/backup/offsite/update.ts";
import { Repository } from "../../src/backup/repository.ts";
import { localTransport, receive, type Receiver } from "../../src/backup/session.ts";
import { encodeMessage } from "../../src/backup/stream.ts";
import { restorable } from "../../src/backup/transfer.ts";
import { salvageToFile } from "../../src/backup/jobs/restore.ts";
import { NOTHING } from "../../src/wire/link_messages.ts";
import { changed, cutAfter, randomImage, sourceOf, test } from "./images.ts";
import { expectBackup, open, save } from "./repositories.ts";
import { expireBackups } from "../../src/backup/jobs/expiry.ts";
import { TERMINAL } from "../../src/cli/base/terminal.ts";

const transport = (root: string) => localTransport(new BackupReceiver(root));

async function damage(
  repository: Repository,
  root: string,
  id: number,
  patch: number,
): Promise<void> {
  const { sum } = (await repository.manifest(id)).get(0)[patch]!;
  await Deno.truncate(`${root}/data/objects/${sum.slice(0, 2)}/${sum}`, 100);
}

test("a backup sends only changes, follows the volume's size, and outlives its base", async (root) => {
  await using repository = await open(root);
  const first = randomImage();
  assert.equal(await save(repository, first), 128);
  const second = new Uint8Array(first.length + 4096).fill(5);
  second.set(changed(first, 4096, 1 << 20).fill(0, 16384, 20480));
  assert.equal(await save(repository, second, sourceOf(second, first)), 2);
  const third = changed(second, RANGE_BYTES);
  assert.equal(await save(repository, third), 16);
  await expectBackup(repository, 1, first);
  await save(repository, first.subarray(0, 8192));
  await expireBackups(repository, { keep: 2 }, TERMINAL);
  assert.deepEqual(await repository.verify(), { backups: 2, objects: 6, damaged: [] });
  await expectBackup(repository, 3, third);
  await expectBackup(repository, 4, first.subarray(0, 8192));
});

test("the receiver merges the patches of a range, so that their number stays bounded", async (root) => {
  await using repository = await open(root);
  let bytes: Uint8Array = new Uint8Array(randomBytes(48 * 4096));
  await save(repository, bytes);
  const counts = [];
  for (let id = 2; id <= 14; id++) {
    const older = bytes;
    bytes = changed(older, id * 4096).fill(0, (id + 20) * 4096, (id + 21) * 4096);
    assert.equal(await save(repository, bytes, sourceOf(bytes, older)), 1);
    await expireBackups(repository, { keep: 1 }, TERMINAL);
    await expectBackup(repository, id, bytes);
    counts.push((await repository.manifest(id)).get(0).length);
  }
  assert.deepEqual(counts, [2, 3, 4, 5, 6, 7, 8, 2, 3, 4, 5, 1, 2]);
});

test("a backup that is interrupted at any request harms nothing and is resumed", async (root) => {
  let previous = new Uint8Array(randomBytes(8192));
  for (let id = 0, sent = 1; sent > 0; id++) {
    const bytes = new Uint8Array(randomBytes(8192));
    {
      await using cut = await Repository.open(cutAfter(id + 2, transport(root)), "data", "write");
      await assert.rejects(save(cut, bytes), /cut/);
    }
    await using repository = await open(root);
    if (id > 0) await expectBackup(repository, id, previous);
    sent = await save(repository, previous = bytes);
  }
});

test("an interrupted first backup is resumed although the volume has changed", async (root) => {
  await using repository = await open(root);
  const bytes = randomImage();
  const read = (at: number, length: number) =>
    at > 0 ? Promise.reject(new Error("dropped")) : sourceOf(bytes).read(at, length);
  await assert.rejects(save(repository, bytes, { read, readChanges: null }), /dropped/);
  const later = changed(bytes, 0);
  assert.equal(await save(repository, later), 16 + 64);
  await expectBackup(repository, 1, later);
});

test("damage is never restored, and a backup after its discovery is intact", async (root) => {
  await using repository = await open(root);
  const bytes = randomImage();
  await save(repository, bytes);
  await damage(repository, root, 1, 0);
  await assert.rejects(repository.get((await repository.manifest(1)).get(0)[0]!.sum), /is damaged/);
  assert.deepEqual((await repository.verify()).damaged, [1]);
  await assert.rejects(restorable(repository, 1), /objects are missing/);
  await save(repository, bytes, sourceOf(bytes, bytes));
  await expectBackup(repository, 1, bytes);
  // A backup that reads everything also detects the damage.
  await damage(repository, root, 2, 0);
  await save(repository, bytes);
  await expectBackup(repository, 3, bytes);
});

test("damaged backups do not displace the last intact one", async (root) => {
  await using repository = await open(root);
  const images = [1, 2, 3].map(() => randomBytes(8192));
  for (const bytes of images) await save(repository, bytes);
  await damage(repository, root, 2, 0);
  await Deno.truncate(`${root}/data/backups/3`, 100);
  await assert.rejects(restorable(repository, 3), /manifest of backup 3 is damaged/);
  assert.deepEqual((await repository.verify()).damaged, [2, 3]);
  await expireBackups(repository, { keep: 1 }, TERMINAL);
  await expectBackup(repository, 1, images[0]!);
});

test("the backups of an empty new volume do not displace those of the lost one", async (root) => {
  await using repository = await open(root);
  const ids = async () => (await repository.list()).map(({ id }) => id);
  const [lost, empty] = [randomBytes(8192), new Uint8Array(8192)];
  await save(repository, lost);
  for (const _ of [2, 3]) await save(repository, empty, sourceOf(empty), "two");
  await expireBackups(repository, { keep: 1 }, TERMINAL);
  assert.deepEqual(await ids(), [1, 3]);
  await expectBackup(repository, 1, lost);
  await repository.delete([1]);
  assert.deepEqual(await ids(), [3]);
});

test("an object that was set aside after a temporary read error is used again", async (root) => {
  await using repository = await open(root);
  await save(repository, randomBytes(8192));
  const [sum] = (await repository.manifest(1)).objects();
  const path = `${root}/data/objects/${sum!.slice(0, 2)}/${sum}`;
  await Deno.rename(path, `${path}.damaged`);
  assert.deepEqual(await repository.damaged(), [1]);
  assert.deepEqual((await repository.verify()).damaged, []);
});

test("the intact ranges of a damaged backup can be salvaged", async (root) => {
  await using repository = await open(root);
  const bytes = randomImage();
  await save(repository, bytes);
  await damage(repository, root, 1, 0);
  await assert.rejects(
    salvageToFile(repository, await repository.manifest(1), `${root}/image`, TERMINAL),
    /INCOMPLETE.*\n0 to 8388607$/,
  );
  assert.equal(sumOf(await Deno.readFile(`${root}/image`)), sumOf(bytes.fill(0, 0, RANGE_BYTES)));
});

test("a restore to a file replaces what an interrupted restore has left", async (root) => {
  await using repository = await open(root);
  const bytes = randomBytes(16384).fill(0, 4096, 8192);
  await save(repository, bytes);
  await Deno.writeFile(`${root}/image.bascule-partial`, randomBytes(32768));
  await salvageToFile(repository, await repository.manifest(1), `${root}/image`, TERMINAL);
  assert.equal(sumOf(await Deno.readFile(`${root}/image`)), sumOf(bytes));
});

test("a receiver whose sender has fallen silent releases the repository", async (root) => {
  const messages = [null, { type: "OPEN", argument: { volume: "data", access: "write" } }];
  const input = new ReadableStream({
    start: (stream) =>
      messages.forEach((json) => stream.enqueue(encodeMessage({ json, data: NOTHING }))),
  });
  await assert.rejects(
    receive(new BackupReceiver(root), input, new WritableStream(), 10),
    /silent/,
  );
  await using repository = await Repository.open(transport(root), "data", "repair");
  assert.deepEqual(await repository.list(), []);
});

test("a receiver does not take its own pause for the silence of the sender", async (root) => {
  const pull = async (stream: ReadableStreamDefaultController<Uint8Array>) => {
    await sleep(0);
    standStill(700);
    await sleep(1);
    stream.close();
  };
  const input = new ReadableStream({ pull }, { highWaterMark: 0 });
  await receive(new BackupReceiver(root), input, new WritableStream(), 650);
});

test("a repository refuses a second writer, invalid names and unknown content", async (root) => {
  {
    await using repository = await open(root);
    await assert.rejects(open(root), BusyError);
    await assert.rejects(repository.get("../format"), /sum is not valid/);
    await assert.rejects(
      repository.call("PUT", "1".repeat(64), Uint8Array.of(1)),
      /arrived damaged/,
    );
  }
  await assert.rejects(Repository.open(transport(`${root}/data`), "..", "write"), /not valid/);
  await assert.rejects(open(`${root}/absent`), /does not exist/);
  await Deno.writeTextFile(`${root}/data/format`, "bascule backup 3\n");
  await assert.rejects(open(root), /unsupported format/);
  await Deno.remove(`${root}/data/format`);
  await assert.rejects(open(root), /already contains other files/);
});

// Breaks when a sender of 0.6.0 refuses --salvage, or cannot list the volumes of a server.
test("the receiver announces all features that a sender of 0.6.0 asks for", async (root) => {
  assert.deepEqual(
    await new BackupReceiver(root).perform("HELLO", null, NOTHING),
    { appendOnly: false, volumes: true, salvage: true, oldVersions: true },
  );
});

// Breaks when an old receiver gets as far as OPEN, and replaces a lost repository with an empty one.
test("a receiver that is too old or of the wrong kind is refused before anything is opened", async (root) => {
  const answering = (hello: () => unknown): Receiver => ({
    perform: (type) => type === "HELLO" ? hello() : assert.fail(`${type} was sent`),
    close() {},
  });
  const refuse = () => {
    throw new Error("unknown request");
  };
  const cases = [
    [answering(refuse), /older than 0\.6\.0, upgrade it/],
    [answering(() => ({ appendOnly: false })), /too old\. Upgrade it to 0\.6\.0 or later/],
    [new OffsiteReceiver(root), /serves only off-site copies/],
  ] as const;
  for (const [receiver, message] of cases) {
    await assert.rejects(Repository.open(localTransport(receiver), "data", "write"), message);
  }
});
