/**
 * `bascule run`: runs the agent in the foreground, under systemd or from a shell.
 *
 * @module
 */
import { object } from "@optique/core/constructs";
import { message } from "@optique/core/message";
import { optional } from "@optique/core/modifiers";
import { option } from "@optique/core/primitives";
import { choice } from "@optique/core/valueparser";
import { AgentError } from "../agent/agent_error.ts";
import { runAgent } from "../agent/daemon.ts";
import { whyNoTls } from "../agent/tls/tls_library.ts";
import { checkKeyFile } from "../config/secrets/key_file.ts";
import { formatProblem } from "../config/syntax/problem.ts";
import { permissionProblems } from "../config/secrets/trust.ts";
import { confinedDenial, isConfined } from "../config/secrets/witness_account.ts";
import type { Config } from "../config/types.ts";
import { defineCommand } from "./base/command.ts";
import { CommandError, EXIT } from "../base/exit.ts";
import type { GlobalOptions } from "./base/options.ts";
import { printError, printLine } from "./base/output.ts";
import { dryRunSuccessLines } from "../agent/restart/program.ts";
import { findLocalNode, localNode, refuseFile } from "../config/selection.ts";
import { SUPPORTED_PROTOCOLS } from "../protocol/versions.ts";
import { KnownFiles } from "../agent/state/known_files.ts";
import { loadConfig } from "../config/load.ts";
import { keptConfig, type StartConfig } from "../revisions/running_config.ts";

export const runCommand = defineCommand(
  "run",
  message`Run the local node's agent in the foreground.`,
  object({
    logLevel: optional(
      option("--log-level", choice(["debug", "info", "warning", "error"], { metavar: "LEVEL" }), {
        description:
          message`The lowest level to log: debug, info, warning or error. Default: info.`,
      }),
    ),
    witness: option("--witness", {
      description: message`Refuse to start unless the local node is a witness.`,
    }),
    dryRun: option("--dry-run", {
      description:
        message`Only check the configuration file and the key file. Print a line that begins with "fit" if the agent would accept them.`,
    }),
  }),
  runRun,
);

export interface RunOptions extends GlobalOptions {
  readonly logLevel?: "debug" | "info" | "warning" | "error" | undefined;
  readonly witness?: boolean;
  readonly dryRun?: boolean;
}

/**
 * Exits with code 0 after SIGTERM or SIGINT, and with 1 if the agent could not start or continue.
 * After a planned shutdown, a confined witness exits with the code that tells systemd what follows.
 */
export async function runRun(options: RunOptions): Promise<number> {
  const start = startConfig(options);
  const { config } = start;
  const node = localNode(config, options);
  if (options.witness && !node.witness) {
    throw new CommandError(
      `${config.file}: ${node.name} is not a witness. Run a data node with bascule.service, or ` +
        "specify the witness with --node",
      EXIT.usage,
    );
  }
  if (!node.witness && isConfined()) {
    throw new CommandError(
      `${config.file}: ${node.name} is a data node, so its agent needs root. Run ` +
        `"bascule confine" on ${node.name}, and start the agent again`,
      EXIT.usage,
    );
  }
  const noTls = whyNoTls(config, node.name);
  if (noTls !== null) throw new CommandError(`${config.file}: ${noTls}`, EXIT.usage);
  const { keyFile } = config.cluster;
  const key = checkKeyFile(keyFile);
  switch (key.state) {
    case "absent":
      throw new CommandError(
        `${keyFile}: the key file does not exist. Copy it from another node of the cluster. ` +
          `For a new cluster, create it with "bascule config key ${keyFile}"`,
        EXIT.usage,
      );
    case "unchecked":
      throw new CommandError(
        `${keyFile}: ` + (confinedDenial() ??
          `${key.why}. Run the agent as root, or give the file to the agent's user with ` +
            `"chown ${Deno.uid()}"`),
        EXIT.usage,
      );
    case "bad":
      throw new CommandError(
        key.problems.map((problem) => formatProblem(keyFile, problem)).join("\n"),
        EXIT.usage,
      );
  }
  checkTrust(config);
  if (options.dryRun) {
    for (const line of dryRunSuccessLines(SUPPORTED_PROTOCOLS)) printLine(line);
    return EXIT.done;
  }
  try {
    const [logLevel, byHostName] = [options.logLevel ?? "info", options.node === undefined];
    await runAgent({ ...start, node, keys: key.keys, logLevel, byHostName });
  } catch (error) {
    if (error instanceof AgentError) throw new CommandError(`bascule: ${error.message}`);
    throw error;
  }
  return Deno.exitCode;
}

/** A dry run tests the file, because a restart in place uses the file. */
function startConfig(options: RunOptions): StartConfig {
  const { config, text = "", problems } = loadConfig(options.config, options.paths);
  // A file with a mistyped `key_file` is as unusable as one that cannot be parsed.
  const valid = config && hasKeys(config) ? config : undefined;
  const lastRun = (state: string) => new KnownFiles(state).read().ran.at(-1);
  const kept = options.dryRun ? undefined : keptConfig(options, valid, lastRun);
  // The machine may have been renamed, or may have a new key file, since the last agent ran.
  const isUsable = kept && findLocalNode(kept.config, options) && hasKeys(kept.config);
  return isUsable ? kept : { config: config ?? refuseFile(options.config, problems), text };
}

function hasKeys({ cluster }: Config): boolean {
  return checkKeyFile(cluster.keyFile).state === "good";
}

/**
 * Refuses to start if every user can modify the agent's configuration, state or sockets. If only
 * some other user can, it prints a warning.
 */
function checkTrust({ file, paths }: Config): void {
  const found = permissionProblems({
    "the configuration": file,
    "the agent's state": paths.state,
    "the agent's sockets": paths.runtime,
  });
  const refused = found.filter(({ severity }) => severity === "error");
  if (refused.length > 0) {
    throw new CommandError(refused.map(({ text }) => text).join("\n"), EXIT.usage);
  }
  for (const { text } of found) printError(`warning: ${text}`);
}
