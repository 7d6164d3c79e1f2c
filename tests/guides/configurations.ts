/** The configuration files that result from following a guide. */
import { blocksOf } from "../docs/pages.ts";

/** Equivalent to the file that "Creating the configuration" in docs/guides/setup.md produces. */
const COMMON = blocksOf("docs/reference/configuration.md")[0]!.text
  .replace(/^\[volumes\.[^]*/m, "");

/** Returns the complete file after each of the guide's TOML blocks. */
export function configurationsOf(name: string): string[] {
  const files: string[] = [];
  for (const { language, text } of blocksOf(`docs/guides/${name}.md`)) {
    if (language !== "toml") continue;
    const previous = files.at(-1);
    if (text.startsWith("[cluster]")) files.push(text);
    else if (previous !== undefined && text.startsWith("[groups.")) {
      files.push(previous.replace(/^\[groups\.[^]*/m, "") + text);
    } else files.push(COMMON + text);
  }
  return files;
}
