import assert from "node:assert/strict";
import fc from "../property.ts";
import {
  Encryptor,
  Opener,
  PLAIN_GCM,
  PLAINTEXT_BYTES,
  RECORD_OVERHEAD,
  RECORDS_PER_KEY,
} from "../../src/wire/link_encryption.ts";
import { encrypted, opened } from "./records.ts";

const KEY = new Uint8Array(32).fill(9);

Deno.test("encrypted records of any allowed length decrypt in sequence", () => {
  const [encryptor, opener] = [new Encryptor(KEY), new Opener(KEY)];
  for (const length of [0, 1, 63, 4096, PLAINTEXT_BYTES]) {
    const plain = new Uint8Array(length).map((_, i) => i * 31);
    const record = encrypted(encryptor, plain);
    assert.equal(record.length, length + RECORD_OVERHEAD);
    assert.equal(opener.sizeOf(record.subarray(0, record.length - 1)), 0);
    assert.equal(opener.sizeOf(new Uint8Array([...record, 1, 2, 3])), record.length);
    assert.deepEqual(new Uint8Array(opened(opener, record)!), plain);
  }
});

Deno.test("decryption fails after a bit flip, a replayed or skipped record, or with a wrong key", () => {
  fc.assert(
    fc.property(fc.uint8Array({ maxLength: 200 }), fc.nat(), fc.nat(7), (plain, at, bit) => {
      const record = encrypted(new Encryptor(KEY), plain);
      record[at % record.length]! ^= 1 << bit;
      const opener = new Opener(KEY);
      const size = opener.sizeOf(record);
      if (size === record.length) assert.equal(opened(opener, record), null);
    }),
  );
  const encryptor = new Encryptor(KEY);
  const [first, second] = [encrypted(encryptor, KEY), encrypted(encryptor, KEY)];
  assert.notDeepEqual(first, second);
  assert.equal(opened(new Opener(KEY), second), null);
  const opener = new Opener(KEY);
  assert.ok(opened(opener, first));
  assert.equal(opened(opener, first), null);
  assert.equal(opened(new Opener(new Uint8Array(32)), first), null);
});

Deno.test("an invalid record length is reported before the record's content arrives", () => {
  assert.equal(new Opener(KEY).sizeOf(Uint8Array.of(0, 0, 0, 15)), -1);
  assert.equal(new Opener(KEY).sizeOf(Uint8Array.of(1, 0, 0, 0)), -1);
  assert.equal(new Opener(KEY).sizeOf(Uint8Array.of(0, 0)), 0);
});

Deno.test("both ends renew the key at the same record", () => {
  const [encryptor, opener] = [new Encryptor(KEY, PLAIN_GCM, 3), new Opener(KEY, PLAIN_GCM, 3)];
  const withFirstKey = new Opener(KEY);
  for (let count = 0; count < 10; count++) {
    const record = encrypted(encryptor, new Uint8Array([count]));
    assert.equal(opened(opener, record)?.[0], count);
    assert.equal(opened(withFirstKey, record) !== null, count < 3);
  }
  assert.equal(RECORDS_PER_KEY, 2 ** 23, "the previous release renews its key at this record");
});
