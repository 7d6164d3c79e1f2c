/** Asks for confirmation, and connects the operations to the standard streams. */
import { CommandError, EXIT } from "../../base/exit.ts";
import type { Terminal } from "../../base/terminal.ts";
import { askLine, printError, printLine } from "./output.ts";

/**
 * Asks for confirmation, and throws unless it is given. Without a terminal, `--yes` is required.
 */
export function confirm(question: string, yes: boolean): void {
  if (yes) return;
  if (!Deno.stdin.isTerminal()) {
    throw new CommandError(
      "nothing was changed, because there is no terminal to ask for confirmation. Add --yes",
      EXIT.usage,
    );
  }
  if (askLine(`${question} Type yes: `) !== "yes") throw new CommandError("nothing was changed");
}

/** The terminal of this process. */
export const TERMINAL: Terminal = { printLine, printError, confirm };
