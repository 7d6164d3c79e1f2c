import assert from "node:assert/strict";
import { waitForKeys, whyNoRotation } from "../../src/admin/key_rotation.ts";
import { keyFileTexts, parseKeys } from "../../src/config/secrets/key_file.ts";
import type { StatusDocument } from "../../src/status/types.ts";
import { DOCUMENT, withDirectory } from "../status/fixtures.ts";

function statusWith(
  keys: Record<string, number[]>,
  state: "online" | "offline" = "online",
): StatusDocument {
  const node = { role: "data", links: [] };
  return {
    ...DOCUMENT,
    keys,
    nodes: [{ ...node, name: "a", state: "online" }, { ...node, name: "b", state }],
  };
}

Deno.test("rotate-key is refused if it could lock out a node", () => {
  assert.equal(whyNoRotation(statusWith({}), ["b", "a"]), null);
  assert.match(whyNoRotation(statusWith({}, "offline"), ["a", "b"])!, /^b is offline/);
  assert.match(whyNoRotation(statusWith({}), ["a"])!, /apply" first/);
});

Deno.test("rotate-key names an agent that has not loaded the new key, and keeps the old key", async () => {
  // Breaks when an agent of commit 4ba41b5, which never reloads its keys, is locked out.
  for (const keys of [{ a: [2, 1], b: [1] }, { a: [2, 1] }]) {
    const waiting = waitForKeys(
      () => Promise.resolve(statusWith(keys)),
      0,
      (held) => held.includes(2),
      "lacks it",
    );
    await assert.rejects(waiting, {
      message: /^b: the agent lacks it\n.*old key is still accepted/,
    });
  }
});

withDirectory("a new key gets an unused id, and the key file keeps its comments", async (dir) => {
  const text = `# ours\r\n2 ${"ab".repeat(32)}\r\n 1 ${"cd".repeat(32)} # old\r\n`;
  await Deno.writeTextFile(`${dir}/key`, text, { mode: 0o600 });
  const { beside, alone } = keyFileTexts(`${dir}/key`, [1, 3]);
  assert.deepEqual([...parseKeys(beside).keys!.keys.keys()], [4, 2, 1]);
  assert.match(alone, /^# ours\n4 \w{64}\n$/);
  assert.ok(beside.startsWith(alone));
});
