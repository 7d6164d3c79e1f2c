/**
 * Generates the JSON Schema of the configuration. The reference provides the descriptions and the
 * examples. The parser provides the keys, and reveals their choices, ranges and units when it is
 * given a wrong value.
 */
import assert from "node:assert/strict";
import { getStaticTOMLValue, parseTOML } from "toml-eslint-parser";
import {
  arrayOf,
  definitionName,
  either,
  keysOf,
  named,
  type Schema,
  SHAPES,
  table,
  TEXT,
  words,
} from "./json_schema_shapes.ts";
import {
  acceptedKeys,
  errorsIn,
  fileWithKey,
  MANUAL,
  RESOURCES,
  type Row,
  TABLES,
} from "./manual_tables.ts";

const COMMON = TABLES.findIndex(({ heading }) => heading === "Common keys");
const UNITS = { duration: "ms|s|m|h", size: "B|[KMGT]i?B", rate: "(B|[KMGT]i?B)(/s)?" };

/** The data of a TOML file, as a validator sees it. */
export function dataOf(text: string): Record<string, unknown> {
  return getStaticTOMLValue(parseTOML(text, { tomlVersion: "1.1" }));
}

/** The content of `config/bascule.schema.json`. */
export function schemaText(): string {
  const common = propertiesOf(COMMON);
  const indexes = [...TABLES.keys()].filter((index) => index !== COMMON);
  const definitions = [...Map.groupBy(indexes, (index) => definitionName(TABLES[index]!.heading))]
    .map(([name, forms]) => [name, either(...forms.map((index) => definitionOf(index, common)))]);
  const schema = {
    $schema: "http://json-schema.org/draft-07/schema#",
    $comment:
      "Generated. To update: BASCULE_REWRITE=1 deno task test tests/config/json_schema_test.ts",
    title: "bascule.toml",
    description: "The configuration of a bascule cluster. See bascule.toml(5).",
    ...rootTable(),
    definitions: Object.fromEntries([
      ...definitions,
      ...Object.entries(common).filter(([key]) => key !== "kind"),
    ]),
  };
  return JSON.stringify(schema, null, 2) + "\n";
}

function rootTable(): Schema {
  const rows = [...MANUAL.matchAll(/^\| \[`\[(\w+)(\.NAME)?\]`\]\S+ \| (.*) \| (yes|no) \|$/gm)];
  const properties = rows.map(([, key, isNamed, description]) => [key, {
    description: withoutLinks(description!),
    ...SHAPES[`root.${key}`] ?? (isNamed ? named(keysOf(key!)) : keysOf(key!)),
  }]);
  const required = rows.filter((row) => row[4] === "yes").map(([, key]) => key!);
  return table(Object.fromEntries(properties), required);
}

function definitionOf(index: number, common: Record<string, Schema>): Schema {
  const { heading, rows } = TABLES[index]!;
  const required = rows.filter(({ otherwise }) => otherwise === "required").map(({ key }) => key);
  if (!(heading in RESOURCES)) return table(propertiesOf(index), required);
  const overview = MANUAL.split("\n").find((line) => line.startsWith(`| [\`${heading}\`]`))!;
  const shared = acceptedKeys(index).filter((key) => key in common);
  return table({
    ...Object.fromEntries(shared.map((key) => [key, keysOf(key)])),
    kind: { description: overview.split(" | ")[1], ...words(heading) },
    ...propertiesOf(index),
  }, ["kind", ...required]);
}

function propertiesOf(index: number): Record<string, Schema> {
  return Object.fromEntries(
    TABLES[index]!.rows.map((
      row,
    ) => [row.key, { description: descriptionOf(row, index), ...shapeOf(row, index) }]),
  );
}

function descriptionOf({ key, description, otherwise, example }: Row, index: number): string {
  // An editor shows one key at a time, so a reference to the previous table is resolved.
  const earlier = description.startsWith("As for ")
    ? TABLES[index - 1]?.rows.find((row) => row.key === key)
    : undefined;
  const fallback = ["required", "see below"].includes(otherwise) ? "" : `Default: ${otherwise}. `;
  return withoutLinks(`${earlier?.description ?? description}\n\n${fallback}`) +
    `Example: \`${example}\``;
}

function withoutLinks(markdown: string): string {
  return markdown.replace(/\[([^[\]]*)\]\([^)]*\)/g, "$1");
}

function shapeOf(row: Row, index: number): Schema {
  const { key } = row;
  const name = `${definitionName(TABLES[index]!.heading)}.${key}`;
  const written = SHAPES[name] ?? SHAPES[key];
  if (written !== undefined) return written;
  const errorsFor = (value: unknown) =>
    errorsIn(fileWithKey(index, key, JSON.stringify(value))).join("\n");
  const mentioned = [...new Set(Object.values(row).join().match(/(?<=")[a-z-]+(?=")/g))];
  // The kind tells the forms of a table apart, so each form has only its own kinds.
  if (key === "kind") return words(...mentioned);
  const orKeywords = (shape: Schema) => {
    const keywords = mentioned.filter((word) => errorsFor(word) === "");
    return keywords.length === 0 ? shape : either(shape, words(...keywords));
  };
  const { example } = dataOf(`example = ${row.example}`);
  if (typeof example === "boolean") return { type: "boolean" };
  if (typeof example === "number") {
    const [, least, most] = /is not between (\d+) and (\d+)/.exec(errorsFor(-1)) ?? [];
    return orKeywords({
      type: "integer",
      ...(most && { minimum: Number(least), maximum: Number(most) }),
    });
  }
  if (typeof example === "string") {
    const shape = stringShape(errorsFor("?"));
    return "pattern" in shape ? orKeywords(shape) : shape;
  }
  if (Array.isArray(example) && example.every((item) => typeof item === "string")) {
    return arrayOf(stringShape(errorsFor(["?"])));
  }
  assert.ok(
    TABLES.some(({ heading }) => heading === key),
    `add "${name}" to SHAPES in tests/config/json_schema_shapes.ts`,
  );
  return keysOf(key);
}

function stringShape(errors: string): Schema {
  const [, choices] = /is not a valid value; write ("[^"]+"(?: or "[^"]+")*)$/m.exec(errors) ?? [];
  if (choices !== undefined) return words(...choices.split(" or ").map((word) => JSON.parse(word)));
  const [, units] = Object.entries(UNITS).find(([type]) => errors.includes(`not a ${type};`)) ?? [];
  return units === undefined
    ? TEXT
    : { ...TEXT, pattern: `^\\s*\\d+(\\.\\d+)?\\s*(${units})\\s*$` };
}
