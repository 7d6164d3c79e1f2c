/** Reads the text of the configuration file, and finds its directories without loading the parser. */
import { errorMessage } from "../base/errors.ts";
import { Problems, WHOLE_FILE } from "./syntax/problem.ts";
import type { PathsConfig } from "./types.ts";
import { DEFAULT_PATHS } from "./values/default_paths.ts";

/** The path of the configuration file if `--config` is not given. */
export const DEFAULT_CONFIG_FILE = "/etc/bascule/bascule.toml";

/** A configuration has a few kilobytes, so a file above this limit must be something else. */
const MAX_BYTES = 1 << 20;

/**
 * Extracts a directory of `[paths]` from a file that may have errors, including syntax errors.
 * Commands need it to reach an agent that still runs with an earlier configuration. Returns
 * undefined if the file is unreadable.
 */
export function directoryDespiteErrors(path: string, key: keyof PathsConfig): string | undefined {
  const text = readText(path);
  const written = new RegExp(String.raw`^(?!\s*#).*\b${key}\s*=\s*(["'])(.+?)\1`, "m").exec(
    text ?? "",
  )?.[2];
  return text === undefined ? undefined : written ?? DEFAULT_PATHS[key];
}

const PLAIN_PATHS = /^\[paths\].*\n(?:state\b.*\n)?runtime *= *"((?:\/[\w-][\w.-]*)+)"/m;

/**
 * The runtime directory of a configuration that omits it or writes it in the usual way. Undefined if
 * only the parser can tell. For an invalid file, it agrees with {@link directoryDespiteErrors}.
 */
export function evidentRuntime(text: string): string | undefined {
  // Give up on escapes and multiline strings, which could hide the key or imitate a table.
  if (/\\[uUx]|[\u2028\u2029]/.test(text)) return undefined;
  if (text.includes("runtime") && /"{3}|'{3}/.test(text)) return undefined;
  const code = text.split(/[\r\n]/).map((line) => line.trim())
    .filter((line) => line !== "" && !line.startsWith("#")).join("\n");
  const { length } = code.match(/\bruntime["']?\s*=/g) ?? [];
  if (length === 0) return DEFAULT_PATHS.runtime;
  return length === 1 ? PLAIN_PATHS.exec(code)?.[1] : undefined;
}

/** The text of a configuration file. Undefined if it is unreadable; `problems` then has the reason. */
export function readText(path: string, problems: Problems = new Problems()): string | undefined {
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
    problems.error(WHOLE_FILE, whyUnreadable(path, error));
    return undefined;
  }
}

/**
 * Reads a whole file, or returns undefined if it exceeds the limit. The size cannot be checked in
 * advance, because a device may be endless and report no size.
 */
export function readAtMost(path: string, most: number): Uint8Array | undefined {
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

function whyUnreadable(path: string, error: unknown): string {
  if (error instanceof Deno.errors.NotFound) {
    if (path !== DEFAULT_CONFIG_FILE) {
      return "no such file; specify the configuration file with --config";
    }
    return 'no such file. To create a cluster, run "bascule init". To convert the configuration ' +
      'of another cluster manager, run "bascule import". To use a different file, add --config FILE';
  }
  if (error instanceof Deno.errors.PermissionDenied) {
    return "permission denied; run the command as root, or give the file to this user with " +
      `"chown ${Deno.uid()}"`;
  }
  if (error instanceof TypeError) return "the file is not UTF-8 text; save it as UTF-8";
  return `cannot be read: ${errorMessage(error)}`;
}
