/**
 * The procedures of the manual, as tests read them. Unlike the steps of a guide, theirs are prose.
 *
 * A procedure is a numbered list. Its name is `FOLDER/PAGE: HEADING`, and a further list under the
 * same heading adds ` (2)` and so on. The commands of a step are its `sh` blocks, and the code after
 * the words "run", "then", "with" or "such as".
 *
 * @module
 */
import { filesUnder, textOf } from "../../tools/source_tree.ts";

/** One numbered item. */
export interface ProseStep {
  /** The text without the code blocks, on one line. */
  readonly text: string;
  readonly commands: readonly string[];
  /** The code blocks that are not commands, such as parts of files. */
  readonly blocks: readonly string[];
}

/** The pages whose procedures an administrator follows on a cluster that is in production. */
const PAGES = ["repair", "backup", "operate"].flatMap((folder) => filesUnder(`docs/${folder}`));

const BLOCK = /^( *)```(\w*)\n([\s\S]*?)^\1```$/gm;
const ITEM = /^(\d+)\. (.*\n(?:(?: .*)?\n)*)/gm;

/** Every numbered procedure, by its name. */
export function allProcedures(): Map<string, ProseStep[]> {
  return new Map(PAGES.flatMap((path) => [...proceduresIn(pageOf(path), textOf(path))]));
}

/** The numbered procedures in the text of a page. */
export function proceduresIn(page: string, text: string): Map<string, ProseStep[]> {
  const found = new Map<string, ProseStep[]>();
  for (const [name, section] of sectionsIn(page, text)) {
    const lists: ProseStep[][] = [];
    const prose = section.replace(BLOCK, (block, indent) => indent === "" ? "" : block);
    for (const [, number, item] of prose.matchAll(ITEM)) {
      if (number === "1") lists.push([]);
      lists.at(-1)!.push(stepOf(item!));
    }
    lists.forEach((steps, index) =>
      found.set(index === 0 ? name : `${name} (${index + 1})`, steps)
    );
  }
  return found;
}

/** The first `sh` block of a section, as a procedure with one step. */
export function exampleOf(name: string): ProseStep[] | undefined {
  const section = PAGES.flatMap((path) => sectionsIn(pageOf(path), textOf(path)))
    .find(([each]) => each === name)?.[1];
  const script = /^```sh\n([\s\S]*?)\n```$/m.exec(section ?? "")?.[1];
  return script === undefined ? undefined : [{ text: script, commands: [script], blocks: [] }];
}

function pageOf(path: string): string {
  return path.replace(/^docs\/|\.md$/g, "");
}

/** A comment in a code block looks like a heading, but only like that of a whole page. */
function sectionsIn(page: string, text: string): (readonly [name: string, text: string])[] {
  return text.split(/^#{2,} /m).map((each) => [`${page}: ${each.split("\n", 1)[0]}`, each]);
}

function stepOf(item: string): ProseStep {
  const blocks = [...item.matchAll(BLOCK)].map(([, indent, language, text]) => ({
    isScript: language === "sh",
    text: text!.replace(new RegExp(`^${indent}`, "gm"), "").trimEnd(),
  }));
  const text = item.replace(BLOCK, "").replace(/\s+/g, " ").trim();
  const inline = [...text.matchAll(/\b(?:[Rr]un|then|with|such as) `([^`]+)`/g)];
  return {
    text,
    commands: [
      ...inline.map(([, command]) => command!),
      ...blocks.flatMap((each) => each.isScript ? each.text : []),
    ],
    blocks: blocks.flatMap((each) => each.isScript ? [] : each.text),
  };
}
