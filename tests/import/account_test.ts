/**
 * Tests that the importer never silently drops anything that is inserted into an old configuration.
 */

import assert from "node:assert/strict";
import fc from "fast-check";
import { importConfiguration } from "../../src/import/import.ts";
import { ImportError, type Item, type SourceFile } from "../../src/import/tree/item.ts";
import { isSampled } from "../size.ts";
import { NOWHERE, sample, topOf } from "./importing.ts";

const CLUSTERS = [
  sample("2005", "ha.cf", "authkeys", "haresources", "drbd.conf"),
  sample("drbd9", "drbd.d/global_common.conf", "drbd.d/web.res"),
  sample("keepalived", "a.conf", "b.conf"),
  sample("pacemaker", "cib.xml", "corosync.conf", "shop.res"),
  sample("shells", "crm.txt"),
  sample("shells", "pcs-0.9.txt"),
  sample("shells", "pcs-0.11.txt"),
  sample("shells", "pcs-0.12.txt"),
];

/** Returns the lines that replace one line, or undefined if the insertion does not fit there. */
type Insertion = (line: string, word: string) => string | undefined;

const indentOf = (line: string) => /^\s*/.exec(line)![0];
const atTagEnd = (text: (word: string) => string): Insertion => (line, word) =>
  />$/.test(line) && !/^<\/cib>/.test(line) ? `${line}\n${text(word)}` : undefined;
const after = (text: (word: string) => string): Insertion => (line, word) =>
  `${line}\n${indentOf(line)}${text(word)}`;
const lastWord: Insertion = (line, word) =>
  // Skip the heading "Cluster Properties:", because a word after it would be a valid ID of the
  // property set.
  /^[^#!{}]*[^\s#!{}\\]$/.test(line) && line !== "Cluster Properties:"
    ? line.replace(/;?$/, ` ${word}$&`)
    : undefined;

/** The ways to add a statement, a section, an element, an attribute or a word to a file. */
function insertionsFor({ name }: SourceFile): readonly Insertion[] {
  if (name.endsWith(".xml")) {
    return [
      atTagEnd((word) => `<${word} id="x"/>`),
      atTagEnd((word) => `<nvpair id="x" name="${word}" value="1"/>`),
      atTagEnd((word) => word),
      (line, word) => /<\w/.test(line) ? line.replace(/<\w+/, `$& ${word}="1"`) : undefined,
    ];
  }
  if (/drbd|\.res$/.test(name)) {
    return [after((word) => `${word} 1;`), after((word) => `${word} { a; }`), lastWord];
  }
  if (name.endsWith(".conf")) {
    return [after((word) => `${word} 1`), after((word) => `${word} {\n}`), lastWord];
  }
  // No word of authkeys may appear in the result.
  if (name === "authkeys") return [];
  return [after((word) => `${word} 1`), after((word) => ` ${word}=1`), lastWord];
}

function contains(item: Item, word: string): boolean {
  return item.text.includes(word) || item.children.some((child) => contains(child, word));
}

/** Inserts the word at a line and returns how the importer accounted for it. */
function outcomeOf(
  files: readonly SourceFile[],
  file: SourceFile,
  at: number,
  insert: Insertion,
  word: string,
): string | undefined {
  const lines = file.text.split("\n");
  const changed = insert(lines[at]!, word);
  if (changed === undefined) return undefined;
  const edited = { ...file, text: lines.with(at, changed).join("\n") };
  const where = `${file.name}:${at + 1}: ${changed}`;
  try {
    const { text, account } = importConfiguration(
      files.with(files.indexOf(file), edited),
      NOWHERE,
      {},
      true,
    );
    const entry = account.lost.find(({ item }) => contains(item, word));
    if (entry !== undefined) {
      const { file, line } = entry.item.place;
      assert.ok(topOf(text).includes(`${file}:${line},`), where);
      return "reported";
    }
    if (text.replace(/^ *#.*/gm, "").includes(word)) return "translated";
    if (topOf(text).includes(word)) return "reported";
    // An argument that is appended to an unneeded setting also counts as unneeded.
    const isArgument = !changed.includes("\n") && !file.name.endsWith(".xml");
    const isCovered = ({ item }: { item: Item }) =>
      item.isOpaque ? contains(item, word) : isArgument && item.text.includes(word);
    return account.unneeded.some(isCovered) ? "not needed" : `dropped silently: ${where}`;
  } catch (error) {
    if (!(error instanceof ImportError)) throw error;
    assert.match(error.message, new RegExp(`^${file.name}:\\d+: `), where);
    return "refused";
  }
}

const PLACES = CLUSTERS.flatMap((files) =>
  files.flatMap((file) =>
    insertionsFor(file).flatMap((insert) =>
      file.text.split("\n").map((_, at) => ({ files, file, at, insert }))
    )
  )
);

Deno.test("import: an unknown statement is reported wherever it is inserted", () => {
  const places = PLACES.filter((_, index) => isSampled(index, 7));
  const outcomes = places.flatMap(({ files, file, at, insert }) =>
    outcomeOf(files, file, at, insert, "zzunknown") ?? []
  );
  assert.deepEqual(outcomes.filter((outcome) => outcome.startsWith("dropped")), []);
  const reported = outcomes.filter((outcome) => outcome === "reported").length;
  assert.ok(reported > 0.75 * outcomes.length, `${reported} of ${outcomes.length}`);
});

Deno.test("import: an unknown statement is reported whatever its name is", () => {
  const words = fc.stringMatching(/^[a-z_-]{0,12}$/).map((letters) => `q${letters}q7`);
  fc.assert(
    fc.property(fc.constantFrom(...PLACES), words, ({ files, file, at, insert }, word) => {
      assert.doesNotMatch(outcomeOf(files, file, at, insert, word) ?? "", /^dropped/);
    }),
    { seed: 1, numRuns: 150 },
  );
});

Deno.test("import: the samples contain nothing that the importer does not know", () => {
  for (const files of CLUSTERS) {
    const unknown = importConfiguration(files, NOWHERE).account.lost
      .filter(({ why }) => /no translation/.test(why));
    assert.deepEqual(unknown.map(({ shown }) => shown), []);
  }
});
