/** Files that change after the starting agent has read them, but before it watches them. */
import assert from "node:assert/strict";
import { ConfigFile } from "../../src/agent/config_file.ts";
import { KeyRing } from "../../src/agent/links/key_ring.ts";
import { addKey, createKeyFile, loadKeys } from "../../src/config/secrets/key_file.ts";
import { stampOf } from "../../src/os/disk/file_stamp.ts";
import { configOf, edited } from "../config/sample.ts";
import { eventually, withDirectory } from "../resource/fixtures.ts";

const CONFIG = configOf(edited());

withDirectory("a configuration file that is replaced during startup is noticed", async (dir) => {
  // Breaks when every push is refused until somebody touches the file.
  const file = `${dir}/bascule.toml`;
  await Deno.writeTextFile(file, edited(["192.0.2.3/24", "192.0.2.33/24"]), { mode: 0o600 });
  const watch = new ConfigFile({ ...CONFIG, file }, CONFIG.nodes[0]!.name, () => {});
  await eventually("the new file", () => watch.state.found !== null).finally(() => watch.close());
});

withDirectory("a key that is added during startup is noticed", async (dir) => {
  const keyFile = `${dir}/key`;
  createKeyFile(keyFile);
  const keys = loadKeys(keyFile);
  addKey(keyFile);
  const ports = { node: "a", changed() {}, note() {} };
  const ring = new KeyRing({ ...CONFIG.cluster, keyFile }, keys, ports);
  await eventually("the new key", () => ring.keysFor("b").keys.has(2)).finally(() => ring.close());
});

withDirectory("a corrected mode counts as a change of a file", async (dir) => {
  // Breaks when a key file stays refused after the chmod that the refusal recommends.
  const file = `${dir}/key`;
  await Deno.writeTextFile(file, "", { mode: 0o700 });
  const before = stampOf(file);
  await Deno.chmod(file, 0o600);
  assert.notEqual(stampOf(file), before);
});
