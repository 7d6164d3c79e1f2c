/**
 * `bascule config key`: makes the file with the key that the nodes of a cluster share, or adds one to it.
 *
 * @module
 */
import { dirname } from "node:path";
import { object } from "@optique/core/constructs";
import { message } from "@optique/core/message";
import { optional } from "@optique/core/modifiers";
import { argument, option } from "@optique/core/primitives";
import { path } from "@optique/run/valueparser";
import { addKey, createKeyFile } from "../../config/secrets/key_file.ts";
import { DEFAULT_CONFIG_FILE, loadConfig } from "../../config/load.ts";
import { defineCommand } from "../base/command.ts";
import { CommandError, EXIT } from "../base/exit.ts";
import { type GlobalOptions, openConfig } from "../base/options.ts";
import { printLine } from "../base/output.ts";

/** Where the annotated configuration expects the key. */
export const DEFAULT_KEY_FILE = "/etc/bascule/key";

/** The command `config key`. */
export const configKeyCommand = defineCommand(
  "key",
  message`Make a key file with a new random key; one that exists is left as it is.`,
  object({
    file: optional(argument(path({ metavar: "FILE" }), {
      description:
        message`The key file; default: key_file of the configuration, or ${DEFAULT_KEY_FILE}.`,
    })),
    add: optional(option("--add", {
      description:
        message`Put a new key above those that the file has: nodes use it when all have it.`,
    })),
  }),
  runConfigKey,
);

/** Exit code 0 when the file was made; otherwise throws a {@link CommandError}. */
export function runConfigKey(
  options: GlobalOptions & { readonly file: string | undefined; readonly add: boolean | undefined },
): Promise<number> {
  const file = options.file ?? configuredKeyFile(options);
  if (options.add === true) return Promise.resolve(addTo(file));
  try {
    createKeyFile(file);
  } catch (error) {
    throw new CommandError(`key file ${file} ${whyNotMade(file, error)}`);
  }
  printLine(`${file}: made, mode 0600; copy it to every node and keep it secret`);
  return Promise.resolve(EXIT.done);
}

/** The first key may be made before the default configuration is usable; one that `-c` names must be. */
function configuredKeyFile(options: GlobalOptions): string {
  if (options.config !== DEFAULT_CONFIG_FILE) return openConfig(options).cluster.keyFile;
  return loadConfig(options.config, options.paths).config?.cluster.keyFile ?? DEFAULT_KEY_FILE;
}

function addTo(file: string): number {
  try {
    const id = addKey(file);
    printLine(`${file}: key ${id} added; copy the file to every node, no agent needs a restart`);
    return EXIT.done;
  } catch (error) {
    throw new CommandError(error instanceof Error ? error.message : String(error));
  }
}

function whyNotMade(file: string, error: unknown): string {
  if (error instanceof Deno.errors.AlreadyExists) {
    return "exists already and is left as it is; name another file";
  }
  if (error instanceof Deno.errors.NotFound) {
    return `cannot be made, ${dirname(file)} does not exist; mkdir -p ${dirname(file)}`;
  }
  if (error instanceof Deno.errors.PermissionDenied) {
    return "cannot be made, permission denied; become root or name another file";
  }
  return `cannot be made, ${error instanceof Error ? error.message : String(error)}`;
}
