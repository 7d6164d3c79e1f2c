/**
 * Reads a file of pre-shared keys in the format that GnuTLS's `psktool` writes and that QEMU,
 * libnbd and nbdkit read: one client per line, in the form `NAME:HEX`. Empty lines and `#` comments
 * are ignored.
 *
 * @module
 */

import { type Problem, Problems, WHOLE_FILE } from "../syntax/problem.ts";

/** A key shorter than 128 bits could be brute-forced from one recorded handshake. */
const MIN_BYTES = 16;
/** The longest key that every TLS implementation must support (RFC 4279, section 5.3). */
const MAX_BYTES = 64;
/** The longest key name that every TLS implementation must support (RFC 4279, section 5.3). */
const MAX_NAME_BYTES = 128;

/** Parses the file into keys by client name. Errors never contain key material. */
export function parsePreSharedKeys(
  text: string,
): { readonly keys?: ReadonlyMap<string, Uint8Array>; readonly problems: Problem[] } {
  const problems = new Problems();
  const keys = new Map<string, Uint8Array>();
  for (const [index, line] of text.split("\n").entries()) {
    const at = { line: index + 1, column: 1, key: "" };
    const content = line.trim();
    if (/^#([0-9A-Fa-f]{2})+:/.test(content)) {
      problems.error(at, "hex-encoded names are not supported; give the client a plain-text name");
      continue;
    }
    if (content === "" || content.startsWith("#")) continue;
    const match = /^([^:]+):((?:[0-9A-Fa-f]{2})+)$/.exec(content);
    if (match === null) {
      problems.error(
        at,
        "this line is not a valid key; write NAME:HEX, or generate the line with psktool",
      );
      continue;
    }
    const [, name = "", hex = ""] = match;
    const key = Uint8Array.fromHex(hex);
    if (key.length < MIN_BYTES || key.length > MAX_BYTES) {
      problems.error(
        at,
        `the key of ${name} has ${key.length} bytes, but ${MIN_BYTES} to ${MAX_BYTES} are ` +
          "required; generate a key with psktool",
      );
    } else if (new TextEncoder().encode(name).length > MAX_NAME_BYTES) {
      problems.error(
        at,
        `the client name has more than ${MAX_NAME_BYTES} bytes; choose a shorter name`,
      );
    } else if (keys.has(name)) {
      problems.error(at, `${name} already has a key; keep only one key for each client`);
    } else {
      keys.set(name, key);
    }
  }
  if (keys.size === 0 && !problems.failed) {
    problems.error(WHOLE_FILE, 'contains no key; create one with "psktool -u NAME -p FILE"');
  }
  return problems.failed ? { problems: problems.list() } : { keys, problems: [] };
}
