/** Combines the global options and commands into the grammar of a command line. */
import { object, or } from "@optique/core/constructs";
import { map } from "@optique/core/modifiers";
import type { Parser } from "@optique/core/parser";
import type { Command } from "./command.ts";
import { globalOptionsOf, type GlobalsParser, withAbsolutePaths } from "./global_options.ts";

/** Carries out a command line, and resolves to the exit code. */
export type Work = () => Promise<number>;

/** The parser for command lines that run one of `commands`. */
export function grammarOf(
  commands: readonly Command[],
  globals: GlobalsParser = globalOptionsOf(),
): Parser<"sync", Work, unknown> {
  return map(
    object({ globals, command: or(...commands) }),
    ({ globals, command }) => async () => command.action(await withAbsolutePaths(globals)),
  );
}
