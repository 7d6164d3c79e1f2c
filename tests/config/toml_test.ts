import assert from "node:assert/strict";
import { configOf, edited, reports, SAMPLE } from "./sample.ts";

// Tests the messages for TOML syntax errors.

reports("a missing value", [['"1s"', ""]], ["5:12: the value after the equals sign is missing"]);

reports("an unterminated string", [['"1s"', '"1s']], ["5:15: this string has no closing quote"]);

reports("a duplicate key", [['deadtime = "1s"', `deadtime = "1s"\ndeadtime = "2s"`]], [
  "6:1: this key or table is defined twice; keep one of the two",
]);

reports("a duplicate table", [["[nodes.w]", "[nodes.a]"]], [
  "12:8: this key or table is defined twice; keep one of the two",
]);

reports("a missing value at the end of the file", [[
  `resources = [\n  "volume:data",\n  "volume:logs",\n  "ip:192.0.2.3/24",\n]\n`,
  "resources =",
]], ["30:12: the value after the equals sign is missing"]);

reports("an unclosed table header", [["[nodes.w]", "[nodes.w"]], [
  "12:9: this table header has no closing ]",
]);

// Breaks when the error points to the later line at which the parser noticed it.

reports("an unclosed array", [['prefer = ["a"]', 'prefer = ["a" # ]']], [
  "29:10: this array has no closing ]",
]);

reports("an unclosed array before a table header", [['100.1:6940"]', '100.1:6940"']], [
  "9:9: this array has no closing ]",
]);

reports("an unclosed array at the end of the file", [['/24",\n]', '/24",']], [
  "30:13: this array has no closing ]",
]);

reports("an unclosed inline table", [['1:6941" }', '1:6941"']], [
  "19:5: this inline table has no closing }",
]);

reports("an unclosed inline table in an array", [['"volume:logs"', '{ kind = "volume"']], [
  "32:3: this inline table has no closing }",
]);

reports("an unterminated string that contains its array's closing bracket", [['["a"]', '["a]']], [
  "29:14: this string has no closing quote",
]);

reports("a missing comma at the end of a line", [['"volume:data",', '"volume:data" # first']], [
  "31:16: a comma is missing here",
]);

reports(
  "a missing comma in an inline table",
  [['a = { disk = "/dev/sdb",', 'a = { disk = "/dev/sdb"']],
  [
    "19:24: a comma is missing here",
  ],
);

reports("an unquoted string", [['"1s"', "one second"]], [
  '5:12: a string needs quotes; write deadtime = "one second"',
]);

reports("text that is not TOML", [["[cluster]", "cluster {"]], [
  "1:9: a key must be followed by = and a value",
]);

reports("a duration without quotes", [['"1s"', "1s  # as in ha.cf"]], [
  '5:12: a string needs quotes; write deadtime = "1s"',
]);

reports("a YAML-style colon instead of an equals sign", [['name = "web"', 'name: "web"']], [
  '2:5: a key must be followed by =; write name = "web"',
]);

reports("typographic quotation marks", [['"web"', "\u201cweb\u201d"]], [
  '2:8: \u201c is not a valid quotation mark in TOML; use straight quotes: "\u2026"',
]);

reports("a no-break space", [['name = "web"', 'name =\u00a0"web"']], [
  "2:7: this is a no-break space or another special space character; replace it with a plain " +
  "space",
]);

reports("a boolean that is written as yes", [["witness = true", "witness = yes"]], [
  "13:11: yes is not a valid TOML value; write witness = true",
]);

reports(
  "an unquoted string in an array",
  [['["udp://192.0.2.9:6940"]', "[udp://192.0.2.9:6940]"]],
  [
    "14:10: invalid TOML at this position; strings need quotes, and comments start with #",
  ],
);

Deno.test("line endings and the layout of inline tables do not change the hash", () => {
  const { hash } = configOf(SAMPLE);
  for (const end of ["\r\n", "\r"]) {
    assert.equal(configOf(SAMPLE.replaceAll("\n", end)).hash, hash, JSON.stringify(end));
  }
  const folded = edited([
    'a = { disk = "/dev/sdb", address = "192.0.2.1:6941" }',
    'a = {\n  disk = "/dev/sdb",\n  address = "192.0.2.1:6941",\n}',
  ]);
  assert.equal(configOf(folded).hash, hash);
});

reports("a value on the line after its key", [[' "1s"', '\n  "1s"']], [
  "5:11: a value must begin on the same line as its equals sign; join this line and the next",
]);

reports("a pasted Markdown code fence", [["[cluster]", "```toml\n[cluster]"]], [
  "1:1: ``` is Markdown, not TOML; remove this line",
]);
