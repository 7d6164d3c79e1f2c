import assert from "node:assert/strict";
import { systemGcm } from "../../src/os/crypto/aes_gcm.ts";
import {
  Encryptor,
  type Gcm,
  Opener,
  PLAIN_GCM,
  PLAINTEXT_BYTES,
} from "../../src/wire/link_encryption.ts";
import { encrypted, opened } from "../wire/records.ts";

const KEY = new Uint8Array(32).fill(9);
/** The library is never unloaded, so it is loaded outside the test to avoid a leak report. */
const system = systemGcm();

Deno.test("OpenSSL's AES-GCM interoperates with Deno's and rejects altered records", () => {
  assert.ok(system !== null, "there is no libcrypto: install libssl3");
  const pairs: [Gcm, Gcm][] = [[system, PLAIN_GCM], [PLAIN_GCM, system], [system, system]];
  for (const [one, other] of pairs) {
    const [encryptor, opener] = [new Encryptor(KEY, one), new Opener(KEY, other)];
    const same = new Encryptor(KEY, other);
    for (const length of [0, 1, 63, 64, 4096, PLAINTEXT_BYTES]) {
      const plain = new Uint8Array(length).map((_, i) => i * 31);
      const record = encrypted(encryptor, plain);
      assert.deepEqual(record, encrypted(same, plain));
      assert.deepEqual(new Uint8Array(opened(opener, record)!), plain);
    }
  }
  for (let at = 0; at < 84; at++) {
    const record = encrypted(new Encryptor(KEY, system), new Uint8Array(64));
    record[at]! ^= 1;
    assert.equal(opened(new Opener(KEY, system), record), null, `byte ${at}`);
  }
  assert.equal(
    opened(new Opener(new Uint8Array(32), system), encrypted(new Encryptor(KEY, system), KEY)),
    null,
  );
});

// Breaks when a cached key outlives a renewal, serves another link, or is spoilt by a failure.
Deno.test("links with different keys share OpenSSL's contexts", () => {
  const links = [1, 2].map((fill) => {
    const key = new Uint8Array(32).fill(fill);
    const [encryptor, opener] = [new Encryptor(key, system!, 3), new Opener(key, system!, 3)];
    return { encryptor, opener, reference: new Encryptor(key, PLAIN_GCM, 3) };
  });
  for (const index of [0, 0, 1, 0, 0, 0, 1, 1, 1, 1, 0, 1]) {
    const { encryptor, opener, reference } = links[index]!;
    const record = encrypted(encryptor, KEY);
    assert.deepEqual(record, encrypted(reference, KEY));
    assert.deepEqual(opened(opener, record), KEY);
    if (index === 1) assert.equal(opened(new Opener(KEY, system!), record), null);
  }
});
