/** Parses the TOML files of drbd-reactor. Tables become sections, and lists have an item per entry. */

import { Problems } from "../../config/syntax/problem.ts";
import { readToml, type TomlTable, type TomlValue } from "../../config/syntax/toml.ts";
import { Item, refuse, rootOf, type SourceFile } from "../tree/item.ts";

/** The trees of a file and of its snippets. */
export function readReactor(file: SourceFile): Item[] {
  const root = parse(file);
  const snippets = root.all("snippets").flatMap((item) => {
    const directory = item.takeValue();
    // drbd-reactor ignores a relative directory.
    const found = directory.startsWith("/") ? file.includes?.get(`${directory}/*.toml`) ?? [] : [];
    if (found.length === 0) {
      item.lose(
        "this machine has no snippets in that directory; specify the files of the promoters",
      );
    }
    return found.filter((each) => each !== file);
  });
  return [root, ...snippets.map(parse)];
}

function parse(file: SourceFile): Item {
  const template = file.text.split("\n").findIndex((line) => /^[^#]*(\{\{ |\{%|<%)/.test(line));
  if (template >= 0) {
    refuse(
      { file: file.name, line: template + 1 },
      "this is a template; import the file that is generated from it",
    );
  }
  const problems = new Problems();
  const table = readToml(file.text, problems);
  for (const { line, message } of problems.list()) refuse({ file: file.name, line }, message);
  return fill(rootOf(file), table!);
}

function fill(section: Item, { entries }: TomlTable): Item {
  section.isSection = true;
  for (const [key, { value }] of entries) addValue(section, key, value);
  return section;
}

function addValue(parent: Item, key: string, value: TomlValue): void {
  const placeOf = ({ at: { line } }: TomlValue) => ({ file: parent.place.file, line });
  const add = (...args: string[]) => parent.add(new Item(key, args, placeOf(value)));
  if (value.kind === "table") fill(add(), value);
  else if (value.kind !== "array") add(String(value.value));
  else if (value.items[0]?.kind === "table") {
    for (const each of value.items) addValue(parent, key, each);
  } else {
    const list = add();
    for (const each of value.items) {
      if (!("value" in each)) refuse(placeOf(each), `${key} must be a list of strings`);
      list.add(new Item(String(each.value).trim(), [], placeOf(each)));
    }
  }
}

/** The entries of a list, which is marked as translated. */
export function entriesOf(section: Item, key: string): Item[] {
  const [list] = section.all(key);
  if (list?.isSection || list?.args.length) list.refuse(`${key} must be a list of strings`);
  return list?.take().children ?? [];
}
