/** Reads the files of the old cluster, and the facts about it that this machine has. */
import { basename, dirname, isAbsolute, join, resolve } from "node:path";
import { readAtMost } from "../../config/file.ts";
import { parseIp } from "../../config/values/address.ts";
import type { HostFacts } from "../../import/result/draft.ts";
import type { SourceFile } from "../../import/tree/item.ts";
import { CommandError, EXIT } from "../../base/exit.ts";
import { reasonOf } from "../../os/disk/file_errors.ts";

/** A configuration has a few kilobytes, so a much larger file is a mistake. */
const MAX_BYTES = 16 << 20;
const SECTOR = 512;
/** The encodings by their byte-order marks. Windows PowerShell saves the output of ssh in UTF-16. */
const ENCODINGS = new Map([["fffe", "utf-16le"], ["feff", "utf-16be"]]);

/**
 * Reads the files. Those that they include are read when the import asks for them. A file that is
 * named twice is read once.
 */
export function readFiles(paths: readonly string[]): SourceFile[] {
  const opened = new Map<string, SourceFile>();
  const open = (path: string, needsPath = false): SourceFile => {
    const absolute = resolve(path);
    const known = opened.get(absolute);
    if (known !== undefined) return known;
    // Reports use the base name of a file, unless it is ambiguous, or that of its includer is.
    const isAmbiguous = needsPath ||
      [...paths, ...opened.keys()].some((other) =>
        basename(other) === basename(path) && resolve(other) !== absolute
      );
    const matches = new Map<string, SourceFile[]>();
    const get = (pattern: string): SourceFile[] => {
      const whole = isAbsolute(pattern) ? pattern : join(dirname(path), pattern);
      if (!matches.has(pattern)) {
        matches.set(
          pattern,
          expand(whole).filter(isFile).map((match) => open(match, isAmbiguous)),
        );
      }
      return matches.get(pattern)!;
    };
    const file = {
      name: isAmbiguous ? path : basename(path),
      text: readText(path),
      directory: dirname(absolute),
      includes: { get, values: () => matches.values() },
    };
    opened.set(absolute, file);
    return file;
  };
  return [...new Set(paths.map((path) => open(path)))];
}

function readText(name: string): string {
  try {
    if (Deno.statSync(name).isDirectory) {
      throw new Error("it is a directory. Specify the files in it");
    }
    const bytes = readAtMost(name, MAX_BYTES);
    if (bytes === undefined) {
      throw new Error(`it is too large for a configuration file (more than ${MAX_BYTES} bytes)`);
    }
    // Old files are often in Latin-1, at least in comments, so invalid bytes are tolerated.
    return new TextDecoder(ENCODINGS.get(bytes.subarray(0, 2).toHex())).decode(bytes).replace(
      /\r\n?/g,
      "\n",
    );
  } catch (error) {
    const why = error instanceof Deno.errors.NotFound ? "no such file" : reasonOf(error);
    throw new CommandError(`${name}: cannot be read: ${why}`, EXIT.usage);
  }
}

/** Lists the paths that match a pattern. Any of its components can have wildcards. */
function expand(pattern: string): string[] {
  if (!/[*?[]/.test(pattern)) return [pattern];
  const name = basename(pattern).replace(/[.+^${}()|\\]/g, "\\$&").replaceAll("*", ".*")
    .replaceAll("?", ".").replaceAll("[!", "[^");
  return expand(dirname(pattern)).flatMap((folder) => {
    try {
      // Editors leave hidden files, which a wildcard does not match.
      const wanted = new RegExp(`^(?!\\.)${name}$`);
      return [...Deno.readDirSync(folder)].map((entry) => entry.name)
        .filter((entry) => wanted.test(entry)).sort().map((entry) => join(folder, entry));
    } catch {
      // A missing directory has no matches.
      return [];
    }
  });
}

/** A path that cannot be examined counts as a file, so that reading it reports the reason. */
function isFile(path: string): boolean {
  try {
    return Deno.statSync(path).isFile;
  } catch (error) {
    return !(error instanceof Deno.errors.NotFound || error instanceof Deno.errors.NotADirectory);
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
