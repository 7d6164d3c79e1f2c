/** The options that several commands share. */
import { message } from "@optique/core/message";
import { optional } from "@optique/core/modifiers";
import { option } from "@optique/core/primitives";
import { path } from "@optique/run/valueparser";
import { CommandError, EXIT } from "../../base/exit.ts";
import { parseDuration } from "../../config/syntax/units.ts";
import { type GlobalOptions, globalOptionsOf, type GlobalsParser } from "./global_options.ts";
import { nodeName } from "./names.ts";

export type { GlobalOptions };

/** The parser of the global options for help, usage errors and shell completion. */
export const globalOptions: GlobalsParser = globalOptionsOf(
  nodeName,
  (metavar) => path({ metavar }),
);

/** The options shared by all commands that log in to other machines. */
export const sshOptions = {
  sshConfig: optional(option("--ssh-config", path({ metavar: "FILE", mustExist: true }), {
    description: message`The ssh configuration file to use instead of ~/.ssh/config.`,
  })),
  sudo: option("--sudo", {
    description: message`Use sudo on the remote node, if ssh does not log in as root.`,
  }),
};

/** Parses the value of an option as milliseconds, or throws a usage error. */
export function durationOf(option: string, text: string): number {
  const duration = parseDuration(text);
  if ("error" in duration) throw new CommandError(`${option}: ${duration.error}`, EXIT.usage);
  return duration.value;
}

/** The option `--yes` of a command that asks for confirmation. */
export const yesOption = optional(
  option("--yes", { description: message`Do not ask for confirmation.` }),
);

export const groupOption = option("--group", {
  description: message`Include the other volumes of the volume's group.`,
});

/** Overrides the refusal of a command that would cause an outage. */
export const outageOption = option("--force", {
  description: message`Continue even if a running group would be left without a node.`,
});

/** The confirmation of the hazards that no key in the configuration file accepts. */
export const unreplicatedOption = option("--allow-unreplicated", {
  description:
    message`Accept a new bind mount whose source is not on a mount of its group, and a new service that starts before a mount. Their files may be missing after a failover.`,
});
