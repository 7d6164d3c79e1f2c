/**
 * Reads the configuration file from disk. Parsing and validation are pure; see `parse.ts`.
 *
 * @module
 */

import { createHash } from "node:crypto";
import { readText } from "./file.ts";
import { parseConfig, type ParsedConfig } from "./parse.ts";
import { Problems } from "./syntax/problem.ts";
import type { PathsConfig } from "./types.ts";

/** `text` is present together with `config`. */
export type LoadedConfig = ParsedConfig & { readonly text?: string };

/**
 * Reads and validates a configuration file. A read error is returned as a problem, not thrown.
 *
 * @param paths directories from the command line, which override those in the file
 */
export function loadConfig(path: string, paths: Partial<PathsConfig> = {}): LoadedConfig {
  const problems = new Problems();
  const text = readText(path, problems);
  if (text === undefined) return { problems: problems.list() };
  return loadText(text, path, paths);
}

/** Like {@linkcode loadConfig}, for a text that the file has had earlier. */
export function loadText(text: string, path: string, paths: Partial<PathsConfig>): LoadedConfig {
  const parsed = parseConfig(text, path, paths);
  const textHash = createHash("sha256").update(text).digest("hex");
  return parsed.config ? { ...parsed, text, config: { ...parsed.config, textHash } } : parsed;
}
