/** Keeps the protocol specification in step with the messages that `src/wire` accepts. */
import assert from "node:assert/strict";
import { codeOf, filesUnder, textOf } from "../../tools/source_tree.ts";

/** An object that a shape validates. */
interface Structure {
  readonly where: string;
  /** The name of the message, if the object is one. */
  readonly message: string | undefined;
  readonly fields: readonly string[];
}

/** The position of the bracket that closes the one at `start`, and of the commas directly inside. */
function separatorsOf(code: string, start: number): number[] {
  const found: number[] = [];
  for (let at = start, depth = 0; at < code.length; at++) {
    if ("([{".includes(code[at]!)) depth++;
    else if (")]}".includes(code[at]!) && --depth === 0) return [...found, at];
    else if (code[at] === "," && depth === 1) found.push(at);
  }
  throw new Error(`the bracket at ${start} is not closed`);
}

/** The keys of the object literal at `start`, including those of the constants that it spreads. */
function keysAt(code: string, start: number): string[] {
  return separatorsOf(code, start).flatMap((end, index, all) => {
    const entry = code.slice((all[index - 1] ?? start) + 1, end);
    const [, spread, key] = /^\s*(\.\.\.)?(\w+)/.exec(entry) ?? [];
    if (spread === undefined) return key ?? [];
    const declaration = new RegExp(`(?<=const ${key} = )\\{`).exec(code);
    assert.ok(declaration, `the fields of ${key} are not in the same file`);
    return keysAt(code, declaration.index);
  });
}

function structuresIn(path: string, source: string): Structure[] {
  // The name of a message is a string, which `codeOf` would blank out.
  const code = codeOf(source.replace(/\btype: oneOf\("(\w+)"\)/g, "type: $1"));
  return [...code.matchAll(/(?<=\bobject\(\s*)\{/g)].map(({ index }) => ({
    where: `${path}:${code.slice(0, index).split("\n").length}`,
    message: /^\{\s*type: ([A-Z_]+)\b/.exec(code.slice(index))?.[1],
    fields: keysAt(code, index).filter((key) => key !== "type"),
  }));
}

/** The words that a section sets as code or in braces, and its words in capitals. */
function namesIn(section: string): Set<string> {
  const marked = section.match(/```[^]*?```|`[^`]+`|\{[^}]*\}|\b[A-Z_]{3,}\b/g) ?? [];
  return new Set(marked.flatMap((text) => text.match(/\w+/g) ?? []));
}

/** Common names such as `id` occur everywhere, so one section must name all fields of an object. */
function gapsOf(structures: readonly Structure[], specification: string): string[] {
  const sections = specification.split(/^#+ /m).map(namesIn);
  return structures.flatMap(({ where, message, fields }) => {
    const names = [...message === undefined ? [] : [message], ...fields];
    const [fewest = names] = sections.map((named) => names.filter((name) => !named.has(name)))
      .sort((one, other) => one.length - other.length);
    return fewest.length === 0 ? [] : [`${where}: ${fewest.join(", ")}`];
  });
}

const PAGES = filesUnder("docs/internals/protocol");
const SPECIFICATION = PAGES.map(textOf).join("\n");

Deno.test("the specification names every message and field that src/wire validates", () => {
  // Breaks when a field or a message is added to the protocol without its description.
  const structures = filesUnder("src/wire").flatMap((path) => structuresIn(path, textOf(path)));
  const messages = structures.map(({ message }) => message);
  for (const name of ["HEARTBEAT", "PROMISE", "WELCOME", "SEAL", "CUT", "ATTACH"]) {
    assert.ok(messages.includes(name), `${name} was not found in the sources`);
  }
  assert.deepEqual(gapsOf(structures, SPECIFICATION), []);
});

Deno.test("the specification gives the number of every binary frame and handshake message", () => {
  const kinds = [["link_frames.ts", "FrameKind"], ["link_messages.ts", "Type"]].flatMap(
    ([file, name]) => {
      const body = new RegExp(`enum ${name} \\{([^}]*)`).exec(codeOf(textOf(`src/wire/${file}`)));
      return [...body![1]!.matchAll(/([A-Z][a-z]+)\w* = (\d+)/g)];
    },
  ).map(([, word, number]) => `${number} ${word!.toUpperCase()}`);
  assert.ok(kinds.includes("1 WRITE") && kinds.includes("1 HELLO"));
  assert.deepEqual(kinds.filter((kind) => !new RegExp(`\\b${kind}\\b`).test(SPECIFICATION)), []);
});

Deno.test("a field counts as named only beside the other fields of its object", () => {
  const source = `const more = { late: flag };
    const hello = object({ type: oneOf("ASK"), id, run: object({ n: count }, "drop"), ...more });`;
  const gaps = (page: string) => gapsOf(structuresIn("a.ts", source), page);
  assert.deepEqual(gaps("# One\nASK {id, run} has `late?` and `n`."), []);
  assert.deepEqual(gaps("# One\nASK {id, run} is late.\n# Two\n`late`, `n`"), ["a.ts:2: late"]);
  assert.deepEqual(gaps("# One\n{id, run, late}"), ["a.ts:2: ASK", "a.ts:2: n"]);
});

Deno.test("the overview of the protocol lists all of its pages", () => {
  const overview = textOf("docs/internals/protocol.md");
  const links = PAGES.map((page) => `](${page.replace("docs/internals/", "")})`);
  assert.deepEqual(links.filter((link) => !overview.includes(link)), []);
});
