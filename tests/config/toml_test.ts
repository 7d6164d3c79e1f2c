import assert from "node:assert/strict";
import { bad, configOf, edited, SAMPLE } from "./sample.ts";

// Text that is not TOML, and what the user reads about each.

bad("value missing", [['"1s"', ""]], ["5:12: the value after the equals sign is missing"]);

bad("string without an end", [['"1s"', '"1s']], ["5:15: this string has no closing quote"]);

bad("key twice", [['deadtime = "1s"', `deadtime = "1s"\ndeadtime = "2s"`]], [
  "6:1: this key or table is defined twice; keep one of the two",
]);

bad("table twice", [["[nodes.w]", "[nodes.a]"]], [
  "12:8: this key or table is defined twice; keep one of the two",
]);

bad("value missing at the end", [[
  `resources = [\n  "volume:data",\n  "volume:logs",\n  "ip:192.0.2.3/24",\n]\n`,
  "resources =",
]], ["30:12: the value after the equals sign is missing"]);

bad("header without its end", [["[nodes.w]", "[nodes.w"]], [
  "12:9: this table header has no closing ]",
]);

// Breaks when a line further down is blamed, where the parser noticed it.

bad("array without its end", [['prefer = ["a"]', 'prefer = ["a" # ]']], [
  "29:10: this array has no closing ]",
]);

bad("array without its end, before a header", [['100.1:6940"]', '100.1:6940"']], [
  "9:9: this array has no closing ]",
]);

bad("array without its end, at the end", [['/24",\n]', '/24",']], [
  "30:13: this array has no closing ]",
]);

bad("inline table without its end", [['1:6941" }', '1:6941"']], [
  "19:5: this inline table has no closing }",
]);

bad("inline table without its end, in an array", [['"volume:logs"', '{ kind = "volume"']], [
  "32:3: this inline table has no closing }",
]);

bad("a string without its end has the bracket", [['["a"]', '["a]']], [
  "29:14: this string has no closing quote",
]);

bad("comma missing at the end of a line", [['"volume:data",', '"volume:data" # first']], [
  "31:16: a comma is missing here",
]);

bad("comma missing in an inline table", [['a = { disk = "/dev/sdb",', 'a = { disk = "/dev/sdb"']], [
  "19:24: a comma is missing here",
]);

bad("text without quotes", [['"1s"', "one second"]], [
  '5:12: a string needs quotes; write deadtime = "one second"',
]);

bad("text that is not TOML", [["[cluster]", "cluster {"]], [
  "1:9: a key must be followed by = and a value",
]);

bad("a duration without quotes", [['"1s"', "1s  # as in ha.cf"]], [
  '5:12: a string needs quotes; write deadtime = "1s"',
]);

bad("a colon, as in YAML", [['name = "web"', 'name: "web"']], [
  '2:5: a key must be followed by =; write name = "web"',
]);

bad("quotes of a word processor", [['"web"', "\u201cweb\u201d"]], [
  '2:8: \u201c is not a valid quotation mark in TOML; use straight quotes: "\u2026"',
]);

bad("a space that is none", [['name = "web"', 'name =\u00a0"web"']], [
  "2:7: this is a no-break space or another special space character; replace it with a plain " +
  "space",
]);

bad("a truth of another format", [["witness = true", "witness = yes"]], [
  "13:11: yes is not a valid TOML value; write witness = true",
]);

bad("text without quotes in a list", [['["udp://192.0.2.9:6940"]', "[udp://192.0.2.9:6940]"]], [
  "14:10: invalid TOML at this position; strings need quotes, and comments start with #",
]);

Deno.test("a file is the same whatever its line ends are, and however its tables are laid out", () => {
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

bad("value on the next line", [[' "1s"', '\n  "1s"']], [
  "5:11: a value must begin on the same line as its equals sign; join this line and the next",
]);

bad("fence of Markdown", [["[cluster]", "```toml\n[cluster]"]], [
  "1:1: ``` is Markdown, not TOML; remove this line",
]);
