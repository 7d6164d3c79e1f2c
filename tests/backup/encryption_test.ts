import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { randomBytes } from "node:crypto";
import { dirname } from "node:path";
import { BackupKey } from "../../src/backup/encryption.ts";
import { encodePatch, RANGE_BYTES, sumOf } from "../../src/backup/patch.ts";
import { BackupReceiver } from "../../src/backup/receiver.ts";
import { Repository } from "../../src/backup/repository.ts";
import { localTransport } from "../../src/backup/session.ts";
import { parseCredentials } from "../../src/backup/storage/s3_credentials.ts";
import { damagedRanges } from "../../src/backup/transfer.ts";
import { expireBackups } from "../../src/backup/jobs/expiry.ts";
import { TERMINAL } from "../../src/cli/base/terminal.ts";
import stored from "./encrypted_repository.json" with { type: "json" };
import { changed, randomImage, sourceOf, test } from "./images.ts";
import { expectBackup, idsOf, open, save } from "./repositories.ts";

const [KEY, OTHER] = [new BackupKey(randomBytes(32)), new BackupKey(randomBytes(32))];

async function firstObject(repository: Repository, root: string) {
  const { sum } = (await repository.manifest(1)).get(0)[0]!;
  return { sum, path: `${root}/data/objects/${sum.slice(0, 2)}/${sum}` };
}

test("a receiver sees neither the data nor its hash, also when patches are merged", async (root) => {
  const [inner, seen] = [localTransport(new BackupReceiver(root)), [] as Uint8Array[]];
  const exchange: typeof inner.exchange = (request) => {
    seen.push(Buffer.from(JSON.stringify(request.json)), request.data);
    return inner.exchange(request);
  };
  await using repository = await Repository.open({ ...inner, exchange }, "data", "write", KEY);
  let bytes: Uint8Array = new Uint8Array(randomBytes(24 * 4096));
  const hash = sumOf(encodePatch([{ offset: 0, data: bytes }]));
  await save(repository, bytes);
  for (let id = 2; id <= 15; id++) {
    const older = bytes;
    await save(repository, bytes = changed(older, id * 4096), sourceOf(bytes, older));
    await expectBackup(repository, id, bytes);
  }
  assert.equal(await save(repository, bytes), 0);
  const all = Buffer.concat(seen);
  assert.ok(!all.includes(hash));
  for (let at = 0; at < bytes.length; at += 4096) {
    assert.ok(!all.includes(Buffer.from(bytes.subarray(at, at + 16))));
  }
});

test("a wrong, missing or unexpected key is named as the cause", async (root) => {
  {
    await using repository = await open(root, "write", KEY);
    await save(repository, randomBytes(8192));
  }
  for (const access of ["read", "repair", "write"] as const) {
    await assert.rejects(open(root, access, OTHER), new RegExp(`wrong key.*${KEY.fingerprint}`));
  }
  await assert.rejects(open(root), /is encrypted.*--key-file/);
  await using keyless = await open(root, "read");
  await assert.rejects(keyless.manifest(1), /is encrypted.*--key-file/);
  // Breaks when a server can turn the encryption off.
  await Deno.writeTextFile(`${root}/data/format`, "bascule backup 1\n");
  await assert.rejects(open(root, "write", KEY), /is not encrypted/);
});

test("a server verifies and expires encrypted backups without the key", async (root) => {
  const bytes = randomBytes(8192);
  {
    await using repository = await open(root, "write", KEY);
    for (const each of [randomBytes(8192), bytes]) await save(repository, each);
    await Deno.truncate((await firstObject(repository, root)).path, 4000);
  }
  await using server = await open(root, "repair");
  assert.deepEqual((await server.verify()).damaged, [1]);
  await expireBackups(server, { keep: 1 }, TERMINAL);
  assert.deepEqual(await server.verify(), { backups: 1, objects: 1, damaged: [] });
  await using reader = await open(root, "read", KEY);
  await expectBackup(reader, 2, bytes);
});

test("a modified object or manifest with a valid checksum is not restored", async (root) => {
  await using repository = await open(root, "write", KEY);
  await save(repository, randomImage());
  const [{ sum, path }, manifest] = [
    await firstObject(repository, root),
    await repository.manifest(1),
  ];
  await Deno.writeFile(path, OTHER.encrypt(sum, KEY.decrypt(sum, await Deno.readFile(path))!));
  await assert.rejects(repository.get(sum), /is damaged/);
  assert.deepEqual(await damagedRanges(repository, manifest, () => {}), [0]);
  manifest.set(0, manifest.get(RANGE_BYTES));
  for (const forged of [manifest.encode(), OTHER.sign(manifest.encode())]) {
    await Deno.writeFile(`${root}/data/backups/1`, forged);
    await assert.rejects(repository.manifest(1), /modified without the key/);
  }
});

test("an append-only receiver accepts backups, and refuses all that could destroy one", async (root) => {
  const transport = localTransport(new BackupReceiver(root, true));
  await using repository = await Repository.open(transport, "data", "write", KEY);
  // The two ranges are identical, so the same object is uploaded twice concurrently.
  const bytes = new Uint8Array(2 * RANGE_BYTES).fill(3);
  for (const each of [bytes, randomBytes(8192)]) await save(repository, each);
  await expireBackups(repository, { keep: 1 }, TERMINAL);
  await repository.pin(2, true);
  const { sum } = await firstObject(repository, root);
  await assert.rejects(repository.delete([1]), /append-only/);
  await assert.rejects(repository.pin(2, false), /append-only/);
  await assert.rejects(
    repository.call("PUT", sum, KEY.encrypt(sum, randomBytes(9))),
    /append-only/,
  );
  assert.deepEqual(await idsOf(repository), [1, 2]);
  await expectBackup(repository, 1, bytes);
});

Deno.test("a key that was typed from paper is the same key, and a short one is refused", () => {
  const text = BackupKey.generate();
  const typed = `\uFEFF${text.split("\n")[1]!.toUpperCase().replaceAll(" ", "\r\n")}`;
  assert.ok(text.includes(BackupKey.parse(typed, "key").fingerprint));
  assert.throws(() => BackupKey.parse(typed.slice(0, -1), "key"), /64 hexadecimal digits/);
});

Deno.test("a key survives joined lines, and a typing error is located", () => {
  const text = BackupKey.generate();
  const parse = (typed: string) => BackupKey.parse(typed, "key");
  for (const joint of ["", " "]) {
    assert.ok(text.includes(parse(text.replace("\n", joint)).fingerprint));
  }
  const right = "01234567 89abcdef ".repeat(4);
  const { fingerprint } = parse(right);
  assert.equal(parse(text.replace("\n", " ") + right).fingerprint, fingerprint);
  assert.throws(() => parse(`# mine ${right}`), /on a line of its own$/);
  assert.throws(() => parse(right.replace("9", "g")), /Check character 2 of group 2,/);
  assert.equal(parse(right.replace("b", "6")).findTypo(fingerprint), "character 4 of group 2");
  assert.match(
    parse(right.replace("23", "32")).findTypo(fingerprint)!,
    /3 of group 1 and the next/,
  );
  assert.equal(parse(text).findTypo(fingerprint), undefined);
});

Deno.test("credentials are read from the usual kinds of files", () => {
  const pair = "aws_access_key_id=A\r\naws_secret_access_key = b+/=#\r\n";
  const texts = [
    `[backup]\n${pair}# aws_access_key_id = old`,
    `[default]\n${pair}[other]\naws_access_key_id = B`,
    `export AWS_ACCESS_KEY_ID="A"\nAWS_SECRET_ACCESS_KEY='b+/=#'`,
  ];
  for (const { accessKeyId, secretAccessKey } of texts.map((it) => parseCredentials(it, "file"))) {
    assert.deepEqual([accessKeyId, secretAccessKey], ["A", "b+/=#"]);
  }
  assert.throws(() => parseCredentials(`[a]\n${pair}[b]\n${pair}`, "file"), /profile \[default\]/);
});

test("a stored repository of format 2 can be restored and continued", async (root) => {
  for (const [path, content] of Object.entries(stored)) {
    await Deno.mkdir(dirname(`${root}/${path}`), { recursive: true });
    await Deno.writeFile(`${root}/${path}`, Uint8Array.fromBase64(content));
  }
  await using repository = await open(root, "write", new BackupKey(new Uint8Array(32).fill(1)));
  const bytes = randomBytes(8192);
  await save(repository, bytes);
  await expectBackup(repository, 1, new Uint8Array(8192).fill(7));
  await expectBackup(repository, 2, bytes);
});
