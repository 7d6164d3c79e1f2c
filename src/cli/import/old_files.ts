/** Reads the files of the old cluster, and the facts about it that this machine has. */
import { basename, dirname, resolve } from "node:path";
import { parseIp } from "../../config/values/address.ts";
import { includesOf } from "../../import/import.ts";
import type { HostFacts } from "../../import/result/draft.ts";
import type { SourceFile } from "../../import/tree/item.ts";
import { CommandError, EXIT } from "../../base/exit.ts";
import { reasonOf } from "../../os/disk/file_errors.ts";

/** A configuration has a few kilobytes, so a much larger file is a mistake. */
const MAX_BYTES = 16 << 20;
const SECTOR = 512;

/** Reads the files and those that they include. A file that is named twice is read once. */
export function readFiles(paths: readonly string[]): SourceFile[] {
  const found = new Map<string, { name: string } & SourceFile>();
  const visit = (name: string, main?: SourceFile): SourceFile => {
    const known = found.get(resolve(name));
    if (known !== undefined) return known;
    const file = { name, text: readText(name), includes: new Map<string, SourceFile[]>() };
    found.set(resolve(name), file);
    for (const pattern of includesOf(file, main)) {
      const matches = expand(dirname(name), pattern);
      file.includes.set(pattern, matches.map((match) => visit(match, main ?? file)));
    }
    return file;
  };
  const files = new Set(paths.map((name) => visit(name)));
  // Reports use the base name of a file, unless several files share it.
  for (const [short, same] of Map.groupBy(found.values(), ({ name }) => basename(name))) {
    if (same.length === 1) same[0]!.name = short;
  }
  return [...files];
}

function readText(name: string): string {
  try {
    const { size, isDirectory } = Deno.statSync(name);
    if (isDirectory) throw new Error("it is a directory. Specify the files in it");
    if (size > MAX_BYTES) {
      throw new Error(`it is too large for a configuration file (${size} bytes)`);
    }
    // Old files are often in Latin-1, at least in comments, so invalid bytes are tolerated.
    return new TextDecoder().decode(Deno.readFileSync(name)).replace(/\r\n?/g, "\n");
  } catch (error) {
    const why = error instanceof Deno.errors.NotFound ? "no such file" : reasonOf(error);
    throw new CommandError(`${name}: cannot be read: ${why}`, EXIT.usage);
  }
}

/**
 * Lists the files that match a path with wildcards in its last component. A relative path is
 * resolved against `folder`.
 */
function expand(folder: string, pattern: string): string[] {
  const whole = pattern.startsWith("/") ? pattern : `${folder}/${pattern}`;
  const name = basename(whole).replace(/[.+^${}()|\\]/g, "\\$&").replaceAll("*", ".*").replaceAll(
    "?",
    ".",
  );
  try {
    // Editors leave hidden files, which a wildcard does not match.
    return [...Deno.readDirSync(dirname(whole))].map((entry) => entry.name)
      .filter((entry) => new RegExp(`^(?!\\.)${name}$`).test(entry)).sort()
      .map((entry) => `${dirname(whole)}/${entry}`);
  } catch {
    // A missing directory has no matches.
    return [];
  }
}

/**
 * Looks up addresses, device sizes and scripts on this machine, which may be a node of the old
 * cluster.
 */
export const THIS_MACHINE: HostFacts = {
  addressesOf(host) {
    const lines = tryRead("/etc/hosts")?.split("\n") ?? [];
    return lines.flatMap((line) => {
      const [address = "", ...names] = line.replace(/#.*/, "").trim().split(/\s+/);
      const ip = names.includes(host) ? parseIp(address) : undefined;
      // Ignore loopback addresses, because Debian maps a host's own name to 127.0.1.1.
      return ip === undefined || ip.family === 6 || ip.bytes[0] === 127 ? [] : [ip.text];
    });
  },
  sizeOf(device) {
    const sectors = Number(tryRead(`/sys/class/block/${basename(device)}/size`));
    return sectors > 0 ? sectors * SECTOR : undefined;
  },
  scriptAt(path) {
    try {
      // Reading a FIFO or a device could block.
      const { isFile, size } = Deno.statSync(path);
      const text = isFile && size <= MAX_BYTES ? Deno.readTextFileSync(path) : undefined;
      return text?.includes("\0") ? "" : text;
    } catch {
      return undefined;
    }
  },
};

function tryRead(path: string): string | undefined {
  try {
    return Deno.readTextFileSync(path);
  } catch {
    return undefined;
  }
}
