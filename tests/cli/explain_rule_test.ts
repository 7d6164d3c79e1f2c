/** `bascule explain` for problem codes, event rules and configuration keys. */
import assert from "node:assert/strict";
import { findTerm, termNames, termText } from "../../src/cli/inspect/explain_term.ts";
import { keysNamed } from "../../src/config/key_reference.ts";
import { TABLES } from "../config/manual_tables.ts";
import { SAMPLE } from "../config/sample.ts";
import { withDirectory } from "../status/fixtures.ts";
import { bascule } from "./program.ts";

const textOf = (name: string) => termText(findTerm(name)!);

Deno.test("explain --rule describes an event rule without a running agent", async () => {
  assert.deepEqual(await bascule("explain", "--rule", "peer-back"), [
    0,
    "Event peer-back\n  The node was silent for `warntime` and is responding again.\n" +
    "  No action is needed.\n",
    "",
  ]);
  const [, told] = await bascule("explain", "--rule", "peer-dead", "--json");
  assert.deepEqual(Object.keys(JSON.parse(told)), ["rule", "urgency", "means", "mend"]);
  const [code, , error] = await bascule("explain", "--rule", "peer-daed");
  assert.equal(code, 2);
  assert.match(error, /^peer-daed is not a problem code, .*; did you mean "peer-dead"\?/);
});

Deno.test("every meaning of a name is explained", () => {
  assert.match(textOf("slow-votes"), /^Problem slow-votes \(info\)\n {2}\w/);
  assert.match(textOf("link-down"), /^Problem link-down \(warning\)\n.*\n\nEvent link-down\n/s);
  assert.match(textOf("deadtime"), /^Configuration key cluster.deadtime\n.*\n {2}Default: /s);
  assert.deepEqual(termNames().filter((name) => findTerm(name) === undefined), []);
  for (const name of ["constructor", "NAME", "web", ".", "[]"]) {
    assert.equal(findTerm(name), undefined, name);
  }
});

// Breaks when the schema gets a construct that the search for keys does not follow.
Deno.test("every key of the reference is found, however its path is written", () => {
  const rows = TABLES.flatMap(({ rows }) => rows).filter(({ key }) => key !== "kind");
  const missing = rows.filter(({ key, example }) =>
    !keysNamed(key).some(({ description }) => description.includes(example))
  );
  assert.deepEqual(missing, []);
  const paths = (name: string) => keysNamed(name).map(({ key }) => key);
  for (const name of ["groups.NAME.prefer", "groups.web.prefer", "groups.prefer"]) {
    assert.deepEqual(paths(name), ["groups.NAME.prefer"], name);
  }
  assert.deepEqual(paths("[status]"), ["status"]);
  assert.deepEqual(paths("nodes.a.deadtime"), []);
  assert.deepEqual(keysNamed("groups.web.resources[1].fsck")[0]?.kinds, ["mount"]);
});

// Breaks when a script that explains its group "backup" gets the key of that name, and status 0.
withDirectory("explain prefers a group to a term, even if no agent runs", async (dir) => {
  const file = `${dir}/bascule.toml`;
  await Deno.writeTextFile(file, SAMPLE.replace("[groups.web]", "[groups.backup]"));
  const explain = (name: string) => bascule("explain", name, "-c", file, "--runtime-dir", dir);
  assert.deepEqual((await explain("backup")).slice(0, 2), [1, ""]);
  const [code, out] = await explain("group-unready");
  assert.deepEqual([code, out.split("\n")[0]], [0, "Problem group-unready (warning)"]);
});
