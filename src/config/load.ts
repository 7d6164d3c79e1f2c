/**
 * Reads the configuration file from disk. Parsing and validation are pure; see `parse.ts`.
 *
 * @module
 */

import { createHash } from "node:crypto";
import { DEFAULT_PATHS } from "./sections/cluster.ts";
import { parseConfig, type ParsedConfig } from "./parse.ts";
import { Problems, WHOLE_FILE } from "./syntax/problem.ts";
import type { PathsConfig } from "./types.ts";

/** The file that every node of a cluster has. */
export const DEFAULT_CONFIG_FILE = "/etc/bascule/bascule.toml";

/** A configuration is a few kilobytes; whatever is larger is another file. */
const MAX_BYTES = 1 << 20;

/**
 * Reads and checks a configuration file. A file that cannot be read is a problem like any other.
 *
 * @param paths directories from the command line, which go before those of the file
 */
export function loadConfig(path: string, paths: Partial<PathsConfig> = {}): ParsedConfig {
  const problems = new Problems();
  const text = readText(path, problems);
  if (text === undefined) return { problems: problems.list() };
  const parsed = parseConfig(text, path, paths);
  const textHash = createHash("sha256").update(text).digest("hex");
  return parsed.config ? { ...parsed, config: { ...parsed.config, textHash } } : parsed;
}

/**
 * The directory that a file names though it has mistakes, in its syntax too: the agent runs on with
 * what it read before. Undefined when there is no such file.
 */
export function directoryDespiteMistakes(path: string, key: keyof PathsConfig): string | undefined {
  const text = readText(path, new Problems());
  const written = new RegExp(String.raw`^(?!\s*#).*\b${key}\s*=\s*(["'])(.+?)\1`, "m").exec(
    text ?? "",
  )?.[2];
  return text === undefined ? undefined : written ?? DEFAULT_PATHS[key];
}

function readText(path: string, problems: Problems): string | undefined {
  try {
    const bytes = readAtMost(path, MAX_BYTES);
    if (bytes === undefined) {
      const text =
        `the file has more than ${MAX_BYTES} bytes; is this a bascule configuration file?`;
      problems.error(WHOLE_FILE, text);
      return undefined;
    }
    return new TextDecoder("utf-8", { fatal: true }).decode(bytes);
  } catch (error) {
    problems.error(WHOLE_FILE, whyUnreadable(error));
    return undefined;
  }
}

/** All of a file, or undefined where it is longer: a device may have no end, and no size. */
function readAtMost(path: string, most: number): Uint8Array | undefined {
  const file = Deno.openSync(path);
  try {
    const buffer = new Uint8Array(most + 1);
    let length = 0;
    while (length <= most) {
      const read = file.readSync(buffer.subarray(length));
      if (read === null) return buffer.subarray(0, length);
      length += read;
    }
    return undefined;
  } finally {
    file.close();
  }
}

function whyUnreadable(error: unknown): string {
  if (error instanceof Deno.errors.NotFound) {
    return "no such file; specify the configuration file with --config";
  }
  if (error instanceof Deno.errors.PermissionDenied) {
    return "permission denied; make the file readable or run the command as root";
  }
  if (error instanceof TypeError) return "the file is not UTF-8 text; save it as UTF-8";
  return `cannot be read: ${error instanceof Error ? error.message : String(error)}`;
}
