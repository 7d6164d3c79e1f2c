import assert from "node:assert/strict";
import { formatProblem } from "../../src/config/syntax/problem.ts";
import { parsePreSharedKeys } from "../../src/config/secrets/psk_file.ts";

const KEY = "0123456789abcdefABCDEF0123456789";

/** Returns the formatted problems of a key file's text. */
function problemsOf(text: string): string[] {
  const { keys, problems } = parsePreSharedKeys(text);
  assert.equal(keys === undefined, problems.length > 0);
  return problems.map((problem) => formatProblem("psk", problem));
}

Deno.test("pre-shared keys: the format of psktool is parsed, with one client per line", () => {
  const text = `# of the web servers\n\nalice:${KEY}\r\nnode2.example:${KEY.repeat(4)}\n`;
  const { keys } = parsePreSharedKeys(text);
  assert.deepEqual([...keys!], [
    ["alice", Uint8Array.fromHex(KEY)],
    ["node2.example", Uint8Array.fromHex(KEY.repeat(4))],
  ]);
});

Deno.test("pre-shared keys: every invalid line is reported without revealing a key", () => {
  const lines = [
    "alice",
    `alice:${KEY}0`,
    `:${KEY}`,
    "short:0123456789abcdef0123456789abcd",
    `long:${KEY.repeat(4)}00`,
    `bob:${KEY}`,
    `bob:${KEY}`,
    `#626f62:${KEY}`,
    `${"é".repeat(65)}:${KEY}`,
  ];
  const notAKey = "this line is not a valid key; write NAME:HEX, or generate the line with psktool";
  assert.deepEqual(problemsOf(lines.join("\n")), [
    `psk:1:1: ${notAKey}`,
    `psk:2:1: ${notAKey}`,
    `psk:3:1: ${notAKey}`,
    "psk:4:1: the key of short has 15 bytes, but 16 to 64 are required; generate a key with " +
    "psktool",
    "psk:5:1: the key of long has 65 bytes, but 16 to 64 are required; generate a key with " +
    "psktool",
    "psk:7:1: bob already has a key; keep only one key for each client",
    "psk:8:1: hex-encoded names are not supported; give the client a plain-text name",
    "psk:9:1: the client name has more than 128 bytes; choose a shorter name",
  ]);
});

Deno.test("pre-shared keys: a file without keys is an error", () => {
  assert.deepEqual(problemsOf("# none\n"), [
    'psk: contains no key; create one with "psktool -u NAME -p FILE"',
  ]);
});
