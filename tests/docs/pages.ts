/** The manual, as tests read it. */
import { filesUnder, textOf } from "../../tools/source_tree.ts";

export const PAGES = ["README.md", "CONTRIBUTING.md", ...filesUnder("docs")];

/** A block of code of a page. */
export interface Block {
  readonly page: string;
  readonly language: string;
  readonly text: string;
}

/** Includes the blocks in numbered steps, without their indentation. */
export function blocksOf(page: string): readonly Block[] {
  return [...textOf(page).matchAll(/^( *)```(\w*)\n([\s\S]*?)^\1```$/gm)].map((
    [, indent, language = "", text = ""],
  ) => ({ page, language, text: text.replace(new RegExp(`^${indent}`, "gm"), "") }));
}
