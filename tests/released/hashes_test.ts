/**
 * Nodes compare the hashes of their configurations, also during an upgrade. The hash covers the
 * parsed configuration, so a new key must add no property to it unless the file specifies that key.
 */
import assert from "node:assert/strict";
import { layoutOf } from "../../src/protocol/layout.ts";
import { configOf } from "../config/sample.ts";
import { releasedFile } from "./releases.ts";

/** The hashes that the releases compute. They must never change. */
const HASHES = {
  "4ba41b5.toml": "bc9eeff784e9d814c1a45f44ba7ba14dad0a1016eed615e853baf02f9241f3ae",
  "7d1f035.toml": "73055b59009af206749d97d0584367308bae6a64cfeca9827f20221e9daf62d9",
  "d2043cb.toml": "7596ac3c48e03ec3337c9434bf2e0ba68ce068f11048e3fe06510e37ceb184ee",
  "formats/every_default.toml": "ebfb4f886611c3fac23dc3b655a7ea3db7018a1ea0ab4d8f9dfbee1988ecddde",
  "formats/every_key.toml": "aecbb5f3ae2f5d2dc8d05f413616317d1c1f4cd75e7f9d207dd8d71bde704910",
  "formats/fencing.toml": "7e20a58805ab2b436ddb3bcedfe811d7343ea0f1c3b84efd776bfd716c2d91f4",
  "formats/survivor.toml": "0b113cac3aabc0c4a740c1abc88a237e2f657047e2fbcbc1fda02897947b0056",
  "e5c5532.toml": "7596ac3c48e03ec3337c9434bf2e0ba68ce068f11048e3fe06510e37ceb184ee",
  "formats/defaults_of_0.3.toml":
    "48cdd0770de31374e728c7eae3bebff565e60a3372ec5014246cbe5e621a26cb",
  "formats/keys_of_0.3.toml": "1550757a39441a28e80531bb13a2f4f44a87e4e9485db7db533a0599a47ad76a",
  "361059c.toml": "7596ac3c48e03ec3337c9434bf2e0ba68ce068f11048e3fe06510e37ceb184ee",
  "formats/defaults_of_0.4.toml":
    "fca62278b53c76520d65a404552fd7a5363c2da512e44b01936b39cf1ab9023a",
  "formats/keys_of_0.4.toml": "39bfcb3bb27576d0e1b1097035bbe39a0ad23700dde5a1ee722eab2775b96efd",
  "6c17572.toml": "6ab815f46685b552fd7156b39ce0a5c2c437dcabb84c6a0db998039821d9ef07",
  "formats/defaults_of_0.5.toml":
    "16f92650bc60d7c91c59391c4b37b8eec46f049e011556eb722b9b84b013e622",
  "formats/keys_of_0.5.toml": "01cfb9c593585a91ef8adc8699cc07dd4948923339f3fe980e81fd67fe215d91",
  "483b1a72.toml": "f5555ff214a809ce6ea1d3aa63266e72adfb7736d89d6cccf46f3bedb1edb084",
};

const read = (file: string) => configOf(Deno.readTextFileSync(releasedFile(file)));

for (const [file, hash] of Object.entries(HASHES)) {
  // Breaks when a property of Config is renamed, a default changes, or a new default is stored.
  Deno.test(`the configuration hash of ${file} is the released one`, () => {
    assert.equal(read(file).hash, hash);
  });
}

// Breaks when a node that declines encryption disagrees with a released one about the same file.
Deno.test("encrypt = false is read, but has the hash of a missing key", () => {
  const text = Deno.readTextFileSync(releasedFile("483b1a72.toml"));
  const declining = configOf(text.replace("[volumes.data]\n", "$&encrypt = false\n"));
  assert.equal(declining.volumes[0]!.encrypt, false);
  assert.equal(declining.hash, HASHES["483b1a72.toml"]);
});

// Breaks when the id of a resource changes, so that two versions do not see that they share it.
Deno.test("the digests of the resources are the released ones", () => {
  assert.deepEqual(layoutOf(read("formats/every_default.toml")), {
    "files@a": ["004ff927", "48509e4a"],
    "files@b": ["004ff927", "48509e4a"],
    "guest": ["5cafee44"],
    "web": [
      "5ed5c217",
      "c09d1d60",
      "96355d30",
      "f1a7d204",
      "4b4f8d5e",
      "8d8bbb52",
      "1bc3e519",
      "b6817b8b",
      "26cadd0a",
      "d18bc9f2",
      "7bb62c2f",
      "b97facc8",
      "f9edee23",
    ],
    "@files": ["3fbda528"],
  });
  assert.deepEqual(layoutOf(read("formats/defaults_of_0.3.toml")), {
    "web": ["5ed5c217", "c09d1d60", "96355d30", "c4324091", "e40fcbe3", "e0b0e45c"],
  });
  assert.deepEqual(layoutOf(read("formats/keys_of_0.5.toml")), {
    "files@a": ["004ff927", "48509e4a"],
    "files@b": ["004ff927", "48509e4a"],
    "web": ["5ed5c217", "c09d1d60", "96355d30", "84d518d3", "fe5f9eb6", "2caebb6b", "93e50e77"],
    "@files": ["3fbda528"],
  });
});

// Breaks when a file that has always disabled scrubs gets a new hash, or gets the default scrubs.
Deno.test('verify = "never" disables scrubs and keeps the released hash', () => {
  const text = Deno.readTextFileSync(releasedFile("e5c5532.toml"));
  const { hash, volumes } = configOf(text.replace('# verify = "never"', 'verify = "never"'));
  assert.deepEqual([hash, volumes[0]!.verify.never], [HASHES["e5c5532.toml"], true]);
});
