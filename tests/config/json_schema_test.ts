/** The JSON Schema agrees with the parser. `BASCULE_REWRITE=1` regenerates it. */
import assert from "node:assert/strict";
import { Ajv, type ValidateFunction } from "ajv";
import { filesUnder, ROOT, textOf } from "../../tools/source_tree.ts";
import { bascule } from "../cli/program.ts";
import { long } from "../long.ts";
import { dataOf, schemaText } from "./json_schema.ts";
import { SHAPES } from "./json_schema_shapes.ts";
import { errorsIn, fileWithKey, TABLES } from "./manual_tables.ts";
import { edited } from "./sample.ts";

const FILE = `${ROOT}/config/bascule.schema.json`;
const REWRITE = 'run "BASCULE_REWRITE=1 deno task test tests/config/json_schema_test.ts"';
const ADD_FORM = `add the form to SHAPES in tests/config/json_schema_shapes.ts, and ${REWRITE}`;
const KEYS = TABLES.flatMap(({ heading, rows }, index) =>
  rows.map((row) => ({ ...row, heading, index }))
);

let validate: ValidateFunction | undefined;

function isValid(text: string): boolean {
  validate ??= new Ajv({ strict: true, allowUnionTypes: true, code: { optimize: false } })
    .compile(JSON.parse(Deno.readTextFileSync(FILE)));
  return validate(dataOf(text));
}

Deno.test("config schema prints the schema that follows from the parser and the manual", async () => {
  const expected = schemaText();
  if (Deno.env.get("BASCULE_REWRITE") === "1") Deno.writeTextFileSync(FILE, expected);
  const [code, printed, errors] = await bascule("config", "schema");
  assert.equal(code, 0, errors);
  assert.ok(printed === expected, `config/bascule.schema.json is out of date; ${REWRITE}`);
});

// Breaks when a key is described in the generator, so that the reference can contradict the schema.
Deno.test("the forms of the schema have no descriptions of their own", () => {
  assert.doesNotMatch(JSON.stringify(SHAPES), /"description"/);
});

Deno.test("the schema accepts every example, the sample and the released configurations", () => {
  for (const { heading, index, key, example } of KEYS) {
    assert.ok(isValid(fileWithKey(index, key, example)), `${heading}: ${key}: ${ADD_FORM}`);
  }
  const released = filesUnder("tests/released").filter((path) => path.endsWith(".toml"));
  for (const path of ["config/bascule.toml", ...released]) {
    assert.ok(isValid(textOf(path)), `${path}: ${JSON.stringify(validate?.errors)}`);
  }
});

Deno.test("the schema rejects unknown keys, missing keys and wrong values", () => {
  for (const [index, { heading }] of TABLES.entries()) {
    assert.ok(!isValid(fileWithKey(index, "unknown", "1")), `${heading}: ${ADD_FORM}`);
  }
  assert.ok(isValid(edited()));
  for (
    const [right, wrong] of [
      ['"majority"', '"minority"'],
      ['"512MiB"', '"512M"'],
      ['size = "512MiB"', ""],
      ["witness = true", 'witness = "yes"'],
      ['"ip:192.0.2.3/24"', '"ipp:192.0.2.3/24"'],
      ['"ip:192.0.2.3/24"', '{ kind = "systemd", unit = "a", restarts = 1001 }'],
    ] as const
  ) {
    const text = edited([right, wrong]);
    assert.ok(!isValid(text) && errorsIn(text).length > 0, wrong);
  }
});

// Breaks when a key gains a second form, which an editor would mark as an error.
long((name, body: () => void) => Deno.test(name, body))(
  "the schema rejects no form of a value that the parser accepts",
  () => {
    const scalars = ["true", "false", "15", "1.5", '"never"', '"auto"', '"/a"'];
    const rejected = KEYS.flatMap(({ heading, index, key, example }) =>
      [
        ...scalars,
        "{}",
        `[${example}]`,
        `{ node1 = ${example}, node2 = ${example}, witness = ${example} }`,
        ...example.match(/"[^"]*"/) ?? [],
      ]
        .filter((value) => {
          const text = fileWithKey(index, key, value);
          return errorsIn(text).length === 0 && !isValid(text);
        }).map((value) => `${heading}: ${key} = ${value}`)
    );
    assert.deepEqual(rejected, [], `${rejected.join("\n")}\n${ADD_FORM}`);
  },
);
