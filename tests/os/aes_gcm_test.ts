import assert from "node:assert/strict";
import { systemGcm } from "../../src/os/crypto/aes_gcm.ts";
import {
  Encryptor,
  type Gcm,
  Opener,
  PLAIN_GCM,
  PLAINTEXT_BYTES,
} from "../../src/wire/link_encryption.ts";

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
      const record = encryptor.encrypt(plain);
      assert.deepEqual(record, same.encrypt(plain));
      assert.deepEqual(new Uint8Array(opener.open(record)!), plain);
    }
  }
  for (let at = 0; at < 84; at++) {
    const record = new Encryptor(KEY, system).encrypt(new Uint8Array(64));
    record[at]! ^= 1;
    assert.equal(new Opener(KEY, system).open(record), null, `byte ${at}`);
  }
  assert.equal(
    new Opener(new Uint8Array(32), system).open(new Encryptor(KEY, system).encrypt(KEY)),
    null,
  );
});
