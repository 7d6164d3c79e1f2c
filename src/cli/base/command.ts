/**
 * The definition of a command.
 *
 * Each command consists of a parser for its own options and a function `run…(options)` that does
 * the work and resolves to an exit code. {@link defineCommand} combines the two, and passes the
 * global options and the terminal to the function together with the command's own options. To add a
 * command to the program, list it in `src/cli/commands.ts`.
 *
 * @module
 */
import { or } from "@optique/core/constructs";
import { type Message, text } from "@optique/core/message";
import { map } from "@optique/core/modifiers";
import type { Parser } from "@optique/core/parser";
import { command } from "@optique/core/primitives";
import type { Interactive } from "../../base/terminal.ts";
import type { GlobalOptions } from "./options.ts";
import { TERMINAL } from "./terminal.ts";

/** Runs a parsed command, and resolves to the exit code. */
export type Action = (globals: GlobalOptions) => Promise<number>;

/** A command in the form that `commands.ts` lists. */
export type Command = Parser<"sync", { readonly action: Action }, unknown>;

/** Help for a command that needs more than one sentence. */
export interface Help {
  /** One sentence, shown in the list of commands. */
  readonly brief: Message;
  /** Details for the command's own help and for the reference. Line breaks are not kept. */
  readonly description: string;
}

/** Creates a command from its name, its help, the parser of its options, and its function. */
export function defineCommand<Options extends object>(
  name: string,
  help: Message | Help,
  options: Parser<"sync", Options, unknown>,
  run: (options: Options & GlobalOptions & Interactive) => Promise<number>,
): Command {
  const action = map(options, (own) => ({
    action: ((globals) => run({ ...own, ...globals, terminal: TERMINAL })) satisfies Action,
  }));
  if (!("brief" in help)) return command(name, action, { brief: help });
  const description = [text(help.description.replace(/\s+/g, " "))];
  return command(name, action, { brief: help.brief, description });
}

/** Groups subcommands under a common first word, as in `config key` and `config push`. */
export function commandFamily(
  name: string,
  brief: Message,
  members: readonly Command[],
): Command {
  return command(name, or(...members), { brief });
}
