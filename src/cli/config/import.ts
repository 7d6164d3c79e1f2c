/**
 * `bascule import`: converts the configuration of another cluster system to a `bascule.toml`.
 *
 * @module
 */
import { basename, dirname, resolve } from "node:path";
import { object } from "@optique/core/constructs";
import { message } from "@optique/core/message";
import { multiple, optional } from "@optique/core/modifiers";
import { argument, option } from "@optique/core/primitives";
import { path } from "@optique/run/valueparser";
import { parseIp } from "../../config/values/address.ts";
import { ImportError, type SourceFile, type Surroundings } from "../../import/draft.ts";
import { importConfiguration, includesOf } from "../../import/import.ts";
import { defineCommand } from "../base/command.ts";
import { CommandError, EXIT } from "../base/exit.ts";
import { reasonOf } from "../base/new_file.ts";
import { printError, printLine, writeText } from "../base/output.ts";

/** A configuration is a few kilobytes; whatever is larger is another file. */
const MAX_BYTES = 16 << 20;
const SECTOR = 512;

/** The command `import`. */
export const importCommand = defineCommand(
  "import",
  {
    brief: message`Convert a Heartbeat, DRBD, keepalived or Pacemaker configuration.`,
    description:
      `The command reads ha.cf, haresources, drbd.conf, keepalived.conf (one from each node),
      corosync.conf and the output of "cibadmin --query", and writes a bascule.toml. Specify all files
      in one command. The comments at the top of the result list the remaining manual steps.`,
  },
  object({
    files: multiple(
      argument(path({ metavar: "FILE" }), {
        description: message`The configuration files to convert.`,
      }),
      {
        min: 1,
      },
    ),
    output: optional(option("-o", "--output", path({ metavar: "FILE" }), {
      description: message`The file to create. It must not exist yet. Default: standard output.`,
    })),
  }),
  runImport,
);

/** Exit code 0 when it was written, whatever it lacks; otherwise throws a {@link CommandError}. */
export function runImport(
  { files, output }: { readonly files: readonly string[]; readonly output: string | undefined },
): Promise<number> {
  let text: string;
  try {
    text = importConfiguration(readAll(files), HERE);
  } catch (error) {
    if (error instanceof ImportError) throw new CommandError(error.message, EXIT.usage);
    throw error;
  }
  if (output === undefined) {
    writeText(Deno.stdout, text);
    return Promise.resolve(EXIT.done);
  }
  try {
    Deno.writeTextFileSync(output, text, { createNew: true });
  } catch (error) {
    const why = error instanceof Deno.errors.AlreadyExists
      ? "already exists and was not changed. Specify a different file"
      : `cannot be written: ${reasonOf(error)}`;
    throw new CommandError(`${output}: ${why}`);
  }
  printLine(`${output}: written. The comments at the top list the remaining manual steps`);
  return Promise.resolve(EXIT.done);
}

/** The files, and those that they include, each once. */
function readAll(paths: readonly string[]): SourceFile[] {
  const found = new Map<string, { name: string } & SourceFile>();
  const visit = (name: string, includedBy?: SourceFile) => {
    const place = resolve(name);
    if (found.has(place)) return;
    const file = { name, text: readText(name), includedBy };
    found.set(place, file);
    for (const pattern of includesOf(file)) {
      const matches = expand(dirname(name), pattern);
      if (matches.length === 0) {
        printError(`warning: ${name} includes ${pattern}, but no such file exists`);
      }
      for (const match of matches) visit(match, file);
    }
  };
  for (const name of paths) visit(name);
  // Comments name files in short, unless several have the same name.
  const all = [...found.values()];
  const short = all.map(({ name }) => basename(name));
  for (const [index, own] of short.entries()) {
    if (short.indexOf(own) === short.lastIndexOf(own)) all[index]!.name = own;
  }
  return all;
}

function readText(name: string): string {
  try {
    const { size, isDirectory } = Deno.statSync(name);
    if (isDirectory) throw new Error("it is a directory. Specify the files in it");
    if (size > MAX_BYTES) {
      throw new Error(`it is too large for a configuration file (${size} bytes)`);
    }
    // Old files are often in Latin-1, in comments at least.
    return new TextDecoder().decode(Deno.readFileSync(name)).replaceAll("\r\n", "\n");
  } catch (error) {
    const why = error instanceof Deno.errors.NotFound ? "no such file" : reasonOf(error);
    throw new CommandError(`${name}: cannot be read: ${why}`, EXIT.usage);
  }
}

/** Files of a pattern with asterisks and question marks in its last part, relative to a folder. */
function expand(folder: string, pattern: string): string[] {
  const whole = pattern.startsWith("/") ? pattern : `${folder}/${pattern}`;
  const name = basename(whole).replace(/[.+^${}()|\\]/g, "\\$&").replaceAll("*", ".*").replaceAll(
    "?",
    ".",
  );
  try {
    // Editors leave hidden files, which no asterisk means.
    return [...Deno.readDirSync(dirname(whole))].map((entry) => entry.name)
      .filter((entry) => new RegExp(`^(?!\\.)${name}$`).test(entry)).sort()
      .map((entry) => `${dirname(whole)}/${entry}`);
  } catch {
    // No such folder: nothing matches.
    return [];
  }
}

/** What this machine knows, which may be a node of the old cluster. */
const HERE: Surroundings = {
  addressesOf(host) {
    const lines = lookAt("/etc/hosts")?.split("\n") ?? [];
    return lines.flatMap((line) => {
      const [address = "", ...names] = line.replace(/#.*/, "").trim().split(/\s+/);
      const ip = names.includes(host) ? parseIp(address) : undefined;
      // Debian gives a host's own name to 127.0.1.1.
      return ip === undefined || ip.family === 6 || ip.bytes[0] === 127 ? [] : [ip.text];
    });
  },
  sizeOf(device) {
    const sectors = Number(lookAt(`/sys/class/block/${basename(device)}/size`));
    return sectors > 0 ? sectors * SECTOR : undefined;
  },
};

function lookAt(path: string): string | undefined {
  try {
    return Deno.readTextFileSync(path);
  } catch {
    return undefined;
  }
}
