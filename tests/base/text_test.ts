import assert from "node:assert/strict";
import { getStaticTOMLValue, parseTOML } from "toml-eslint-parser";
import { errorMessage, hasErrorCode } from "../../src/base/errors.ts";
import { formatSeconds } from "../../src/base/format.ts";
import { shellLine, tomlArray, tomlKey } from "../../src/base/quote.ts";

const WORDS = ["plain", "", "a b", "it's", '"', "\\", "$HOME", "*", "a.b", "a\nb", "\x7f", "é"];

Deno.test("a shell splits a quoted command line into the original words", () => {
  const args = ["-c", shellLine("printf", "%s\\0", ...WORDS)];
  const { stdout } = new Deno.Command("sh", { args }).outputSync();
  assert.deepEqual(new TextDecoder().decode(stdout).split("\0"), [...WORDS, ""]);
});

Deno.test("a TOML parser reads quoted keys and strings back unchanged", () => {
  for (const key of WORDS) {
    const table = getStaticTOMLValue(parseTOML(`${tomlKey(key)} = ${tomlArray(WORDS)}`));
    assert.deepEqual(Object.entries(table), [[key, WORDS]]);
  }
});

Deno.test("formatSeconds keeps trailing zeroes only if the decimals are specified", () => {
  assert.deepEqual([500, 1236, 3000].map((ms) => formatSeconds(ms)), ["0.5 s", "1.24 s", "3 s"]);
  assert.equal(formatSeconds(500, 3), "0.500 s");
});

Deno.test("errorMessage and hasErrorCode accept any thrown value", () => {
  const thrown = [Object.assign(new Error("full"), { code: "EDQUOT" }), "EDQUOT", null];
  assert.deepEqual(thrown.map(errorMessage), ["full", "EDQUOT", "null"]);
  assert.deepEqual(thrown.filter((each) => hasErrorCode(each, "ENOSPC", "EDQUOT")), [thrown[0]]);
  assert.equal(hasErrorCode(thrown[0], "EIO"), false);
});
