/**
 * The file of pre-shared keys, as `psktool` of GnuTLS writes it and qemu, libnbd and nbdkit read it: a
 * client a line, `NAME:HEX`. Empty lines and `#` comments are passed over.
 *
 * @module
 */

import { type Problem, Problems, WHOLE_FILE } from "../syntax/problem.ts";

/** 128 bits: less can be guessed from one recorded handshake. */
const LEAST_BYTES = 16;
/** What every implementation of TLS takes: RFC 4279, section 5.3, asks for 64 bytes at least. */
const MOST_BYTES = 64;
/** The longest name of a key that RFC 4279, section 5.3, asks implementations to take. */
const MOST_NAME_BYTES = 128;

/** Reads the text of such a file: keys by their clients' names. Errors never show key material. */
export function parsePreSharedKeys(
  text: string,
): { readonly keys?: ReadonlyMap<string, Uint8Array>; readonly problems: Problem[] } {
  const problems = new Problems();
  const keys = new Map<string, Uint8Array>();
  for (const [index, line] of text.split("\n").entries()) {
    const at = { line: index + 1, column: 1, key: "" };
    const content = line.trim();
    if (/^#([0-9A-Fa-f]{2})+:/.test(content)) {
      problems.error(at, "a name in hex is not supported; give the client a name of plain text");
      continue;
    }
    if (content === "" || content.startsWith("#")) continue;
    const match = /^([^:]+):((?:[0-9A-Fa-f]{2})+)$/.exec(content);
    if (match === null) {
      problems.error(at, "not a key; write NAME:HEX, or make the line with psktool");
      continue;
    }
    const [, name = "", hex = ""] = match;
    const key = Uint8Array.fromHex(hex);
    if (key.length < LEAST_BYTES || key.length > MOST_BYTES) {
      problems.error(
        at,
        `the key of ${name} has ${key.length} bytes, not ${LEAST_BYTES} to ${MOST_BYTES}; make one ` +
          "with psktool",
      );
    } else if (new TextEncoder().encode(name).length > MOST_NAME_BYTES) {
      problems.error(at, `a name has more than ${MOST_NAME_BYTES} bytes; choose a shorter one`);
    } else if (keys.has(name)) {
      problems.error(at, `${name} has a key already; give every client one`);
    } else {
      keys.set(name, key);
    }
  }
  if (keys.size === 0 && !problems.failed) {
    problems.error(WHOLE_FILE, "holds no key; make one with psktool -u NAME -p FILE");
  }
  return problems.failed ? { problems: problems.list() } : { keys, problems: [] };
}
