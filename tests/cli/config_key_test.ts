import assert from "node:assert/strict";
import { loadKeys } from "../../src/config/secrets/key_file.ts";
import { SAMPLE } from "../config/sample.ts";
import { withDirectory } from "../status/fixtures.ts";

const MAIN = new URL("../../main.ts", import.meta.url).pathname;

async function configKey(...args: string[]): Promise<number> {
  const { code } = await new Deno.Command(Deno.execPath(), {
    args: ["run", "-A", "--quiet", MAIN, "config", "key", ...args],
    stdin: "null",
  }).output();
  return code;
}

withDirectory("config key uses the key_file of the configuration that -c names", async (folder) => {
  const [file, key] = [`${folder}/bascule.toml`, `${folder}/key`];
  await Deno.writeTextFile(file, SAMPLE.replace("/etc/bascule/key", key));
  await Deno.writeTextFile(key, `1 ${"ab".repeat(32)}\n`, { mode: 0o600 });
  assert.equal(await configKey("--add", "-c", file), 0);
  assert.deepEqual([...loadKeys(key).keys.keys()], [2, 1]);
  assert.equal(await configKey("--add", "-c", `${folder}/missing.toml`), 2);
});
