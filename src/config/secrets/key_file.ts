/**
 * Reads and writes the cluster key file. It is a text file with one key per line, in the form `ID
 * HEX`, and `#` comments.
 *
 * A node accepts incoming messages with any key in the file. It uses the first key for outgoing
 * messages as soon as the recipient has that key too. Keys can therefore be rotated without an
 * interruption: add the new key above the old one on every node, and remove the old key later.
 *
 * @module
 */

import { witnessIds } from "./witness_account.ts";
import { errorMessage } from "../../base/errors.ts";
import { writeFileAtomically, writeNewFile } from "../../os/disk/durable_file.ts";
import { formatProblem, type Problem, Problems, WHOLE_FILE } from "../syntax/problem.ts";

/** The keys of a cluster, by key id. */
export interface ClusterKeys {
  /** The id of the key that is preferred for outgoing messages. */
  readonly active: number;
  /** All keys, including the active one. Each has at least 32 bytes. */
  readonly keys: ReadonlyMap<number, Uint8Array>;
}

/** The result of checking the local key file. */
export type KeyFileCheck =
  | { readonly state: "good"; readonly keys: ClusterKeys }
  /** The file does not exist. */
  | { readonly state: "absent" }
  /** The file could not be checked, because this user may not read it. */
  | { readonly state: "unchecked"; readonly why: string }
  | { readonly state: "bad"; readonly problems: readonly Problem[] };

/**
 * The minimum length of a key in bytes. It equals the length of the HMAC digest (RFC 2104, section
 * 3).
 */
export const KEY_BYTES = 32;
/** Key ids are transmitted as 32-bit integers. */
export const MAX_KEY_ID = 0xffff_ffff;

const MAX_BYTES = 1 << 16;
/** Accepts the line endings of any operating system. */
const LINE_END = /\r\n?|\n/;
const NOT_REGULAR = 'is not a regular file; create a key file with "bascule config key"';

/** Reads the text of a key file. Errors never show key material. */
export function parseKeys(
  text: string,
): { readonly keys?: ClusterKeys; readonly problems: Problem[] } {
  const problems = new Problems();
  const keys = new Map<number, Uint8Array>();
  let active: number | undefined;
  for (const [index, line] of text.split(LINE_END).entries()) {
    const at = { line: index + 1, column: 1, key: "" };
    const content = line.replace(/#.*$/, "").trim();
    if (content === "") continue;
    const match = /^(\d{1,10})\s+((?:[0-9A-Fa-f]{2})+)$/.exec(content);
    if (match === null) {
      problems.error(
        at,
        "this line is not a valid key; write a key id, a space and an even number of hex digits",
      );
      continue;
    }
    const [, idText = "", hex = ""] = match;
    const id = Number(idText);
    const bytes = Uint8Array.fromHex(hex);
    if (id > MAX_KEY_ID) {
      problems.error(at, `key id ${idText} is not between 0 and ${MAX_KEY_ID}`);
    } else if (keys.has(id)) {
      problems.error(at, `key id ${id} is used twice; give every key a different id`);
    } else if (bytes.length < KEY_BYTES) {
      problems.error(
        at,
        `the key has ${bytes.length} bytes, but at least ${KEY_BYTES} are required; create a ` +
          'key with "bascule config key"',
      );
    } else {
      keys.set(id, bytes);
      active ??= id;
    }
  }
  if (active === undefined && !problems.failed) {
    problems.error(WHOLE_FILE, 'contains no key; create a key file with "bascule config key"');
  }
  const list = problems.list();
  return active === undefined || problems.failed
    ? { problems: list }
    : { keys: { active, keys }, problems: list };
}

/** Checks the type, owner and mode of a key file, and then its content. */
export function checkKeyFile(path: string): KeyFileCheck {
  let file: Deno.FsFile;
  try {
    // Check the type first, because opening a named pipe would block.
    if (!Deno.statSync(path).isFile) return bad(NOT_REGULAR);
    file = Deno.openSync(path, { read: true });
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return { state: "absent" };
    if (error instanceof Deno.errors.PermissionDenied) {
      return { state: "unchecked", why: "permission denied" };
    }
    return bad(`cannot be opened: ${errorMessage(error)}`);
  }
  try {
    const why = whyUntrusted(file.statSync());
    if (why !== undefined) return bad(why);
    const { keys, problems } = parseKeys(readAll(file));
    return keys === undefined ? { state: "bad", problems } : { state: "good", keys };
  } finally {
    file.close();
  }
}

/**
 * Loads the keys, for callers that require a valid key file.
 *
 * @throws {Error} with one line per problem, each including the path of the file
 */
export function loadKeys(path: string): ClusterKeys {
  const check = checkKeyFile(path);
  switch (check.state) {
    case "good":
      return check.keys;
    case "absent":
      throw new Error(
        `${path}: does not exist; copy it from another node or, for a new cluster, ` +
          `create it with "bascule config key ${path}"`,
      );
    case "unchecked":
      throw new Error(`${path}: ${check.why}; run the command as root or as the owner of the file`);
    case "bad":
      throw new Error(check.problems.map((problem) => formatProblem(path, problem)).join("\n"));
  }
}

/** Creates a key file with mode 0600 and one random key. Throws if the file already exists. */
export function createKeyFile(path: string): void {
  writeNewFile(path, new TextEncoder().encode(newKeyFileText()), 0o600);
}

/** The content of a key file with a new random key. */
export function newKeyFileText(): string {
  return "# The key of a bascule cluster. Every node needs this file. Keep it secret.\n" +
    `1 ${newKey()}\n`;
}

/** Atomically adds a random key at the top of a valid key file, and returns its id. */
export function addKey(path: string): number {
  const { id, beside } = keyFileTexts(path);
  const place = Deno.realPathSync(path);
  writeFileAtomically(place, new TextEncoder().encode(beside), Deno.statSync(place));
  return id;
}

/**
 * Generates a key for a valid key file, and returns two new versions of the file: `beside` has the
 * new key above the old ones, and `alone` has only the new key.
 *
 * @param taken key ids that other nodes already use
 */
export function keyFileTexts(
  path: string,
  taken: readonly number[] = [],
): { id: number; beside: string; alone: string } {
  const id = Math.max(...loadKeys(path).keys.keys(), ...taken) + 1;
  if (id > MAX_KEY_ID) throw new Error(`${path}: no key id is left above ${MAX_KEY_ID}`);
  const isKey = (line: string) => /^\s*\d/.test(line);
  const lines = Deno.readTextFileSync(path).split(LINE_END);
  const first = lines.findIndex(isKey);
  lines.splice(first, 0, `${id} ${newKey()}`);
  const alone = lines.filter((line, index) => index === first || !isKey(line));
  return { id, beside: lines.join("\n"), alone: alone.join("\n") };
}

function newKey(): string {
  return crypto.getRandomValues(new Uint8Array(KEY_BYTES)).toHex();
}

function bad(message: string): KeyFileCheck {
  const problems = new Problems();
  problems.error(WHOLE_FILE, message);
  return { state: "bad", problems: problems.list() };
}

function whyUntrusted(info: Deno.FileInfo): string | undefined {
  if (!info.isFile) return NOT_REGULAR;
  const mode = (info.mode ?? 0) & 0o7777;
  if ((mode & 0o077) !== 0) {
    return `has mode ${mode.toString(8).padStart(4, "0")}, so other users have access to the ` +
      'key; change the mode with "chmod 600"';
  }
  const user = Deno.uid();
  // Root manages the key of a witness that runs under its own account.
  if (info.uid !== 0 && info.uid !== user && (user !== 0 || info.uid !== witnessIds()?.uid)) {
    return `is owned by user ${info.uid}, who can read and change the key; change the owner with ` +
      `"chown ${user}"`;
  }
  if (info.size > MAX_BYTES) return `has ${info.size} bytes, which is too large for a key file`;
  return undefined;
}

function readAll(file: Deno.FsFile): string {
  const buffer = new Uint8Array(MAX_BYTES);
  let length = 0;
  while (length < buffer.length) {
    const read = file.readSync(buffer.subarray(length));
    if (read === null) break;
    length += read;
  }
  return new TextDecoder().decode(buffer.subarray(0, length));
}
