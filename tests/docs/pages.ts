/** Lists the pages of the manual and extracts their code blocks. */
import { filesUnder, textOf } from "../../tools/source_tree.ts";

export const PAGES = ["README.md", "CHANGELOG.md", "CONTRIBUTING.md", ...filesUnder("docs")];

/** A fenced code block. */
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
