/** Combines the global options and commands into the grammar of a command line. */
import { object, or } from "@optique/core/constructs";
import { map } from "@optique/core/modifiers";
import type { Parser } from "@optique/core/parser";
import type { Command } from "./command.ts";
import { globalOptions } from "./options.ts";

/** Carries out a command line, and resolves to the exit code. */
export type Work = () => Promise<number>;

/** The parser for command lines that run one of `commands`. */
export function grammarOf(commands: readonly Command[]): Parser<"sync", Work, unknown> {
  return map(
    object({ globals: globalOptions, command: or(...commands) }),
    ({ globals, command }) => () => command.action(globals),
  );
}
