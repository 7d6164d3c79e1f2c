/**
 * Looks up the descriptions of configuration keys. They are read from the JSON Schema, which is
 * generated from the configuration reference.
 *
 * @module
 */
import SCHEMA from "../../config/bascule.schema.json" with { type: "text" };

/** A key with its description. */
export interface KeyReference {
  /** The full path, with `NAME` for a name that the user chooses, as in `groups.NAME.prefer`. */
  readonly key: string;
  /** The kinds of resources, channels or providers that have the key. Empty for other keys. */
  readonly kinds: readonly string[];
  /** The meaning, and a second paragraph with the default and an example. */
  readonly description: string;
}

/** The parts of JSON Schema that lead to keys. */
interface Schema {
  readonly description?: string;
  readonly $ref?: string;
  readonly enum?: readonly string[];
  readonly anyOf?: readonly Schema[];
  readonly items?: Schema;
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly additionalProperties?: Schema | boolean;
  readonly definitions?: Readonly<Record<string, Schema>>;
}

const ANY_NAME = "NAME";

/** Every key. A key that several kinds describe in the same words is listed once. */
export function allKeys(): KeyReference[] {
  const root: Schema = JSON.parse(SCHEMA);
  const found = keysIn(root, [], root);
  const alike = Map.groupBy(found, ({ key, description }) => `${key} ${description}`);
  return [...alike.values()].map((all) => ({ ...all[0]!, kinds: all.flatMap((it) => it.kinds) }));
}

/**
 * The keys whose path ends with `name`. It may be written as in the file (`[cluster]`), as in the
 * reference (`groups.NAME.prefer`), or as in an error (`groups.web.resources[1].path`).
 */
export function keysNamed(name: string): KeyReference[] {
  const words = name.replace(/\[\d+\]|[[\]]/g, "").split(".");
  const found = allKeys().filter(({ key }) => endsWith(key.split("."), words));
  // The table `status` is meant, and not the key of that name in a resource.
  const exact = found.filter(({ key }) => key === words.join("."));
  return name.startsWith("[") && exact.length > 0 ? exact : found;
}

/** In `words`, a chosen name can be left out, or be any word that follows its table. */
function endsWith(path: readonly string[], words: readonly string[]): boolean {
  if (words.length === 0) return true;
  const last = path.at(-1);
  const before = path.slice(0, -1);
  const earlier = words.slice(0, -1);
  if (last !== ANY_NAME) return last === words.at(-1) && endsWith(before, earlier);
  if (endsWith(before, words)) return true;
  return earlier.length > 0 && endsWith(before, earlier);
}

function keysIn(written: Schema, path: readonly string[], root: Schema): KeyReference[] {
  const { anyOf = [], items, properties = {}, additionalProperties } = resolved(written, root);
  const forms = items === undefined ? anyOf : [items];
  const found = forms.flatMap((form) => keysIn(form, path, root));
  if (typeof additionalProperties === "object") {
    found.push(...keysIn(additionalProperties, [...path, ANY_NAME], root));
  }
  const kinds = properties.kind?.enum ?? [];
  for (const [name, value] of Object.entries(properties)) {
    const { description } = resolved(value, root);
    const own = [...path, name];
    if (description !== undefined) found.push({ key: own.join("."), kinds, description });
    found.push(...keysIn(value, own, root));
  }
  return found;
}

function resolved(schema: Schema, { definitions }: Schema): Schema {
  const name = schema.$ref?.split("/").at(-1);
  return name === undefined ? schema : { ...definitions![name], ...schema };
}
