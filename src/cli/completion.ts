/** Shell completion. It runs at every press of Tab, so it loads only the code that the words need. */
import { object } from "@optique/core/constructs";
import { runParserSync } from "@optique/core/facade";
import { text } from "@optique/core/message";
import { EXIT } from "../base/exit.ts";
import { type Command, defineCommand } from "./base/command.ts";
import { grammarOf } from "./base/grammar.ts";
import { type KnownNames, suggestFrom } from "./base/names.ts";
import { globalOptions } from "./base/options.ts";
import { printError, printLine } from "./base/output.ts";
import { loadCommands } from "./commands.ts";
import { BRIEFS } from "./help/briefs.ts";
import { afterGlobals } from "./help/usage_errors.ts";
import { VERSION } from "./inspect/version.ts";

/** Prints the completion script of a shell, or the suggestions that this script asks for. */
export async function complete(args: readonly string[], file: string): Promise<number> {
  const named = await loadCommands(afterGlobals(args.slice(2, -1)).slice(0, 1));
  const grammar = grammarOf(named.length > 0 ? named : outlines(), globalOptions);
  const lines: string[] = [];
  const onShow = () => EXIT.done;
  const result = await withKnownNames(file, () => {
    lines.length = 0;
    return runParserSync<typeof grammar, number, number>(grammar, "bascule", args, {
      help: { command: true, option: { names: ["-h", "--help"] }, onShow },
      version: { value: VERSION, option: true, onShow },
      completion: { command: { names: ["completions"] }, onShow },
      stdout: (line) => lines.push(line.replace(/ +$/gm, "")),
      stderr: printError,
      onError: () => EXIT.usage,
    });
  });
  for (const line of lines) printLine(line);
  return typeof result === "number" ? result : EXIT.usage;
}

/** All commands, with only their names and briefs. */
function outlines(): Command[] {
  return Object.entries(BRIEFS).map(([name, brief]) =>
    defineCommand(name, [text(brief)], object({}), () => Promise.resolve(EXIT.usage))
  );
}

/**
 * The parser cannot wait for a module. So `suggest` first gets no names, and is repeated once those that
 * it has asked for are loaded.
 */
async function withKnownNames<Result>(file: string, suggest: () => Result): Promise<Result> {
  let load: (() => Promise<void>) | undefined;
  const known: KnownNames = {
    config() {
      load ??= async () => {
        const { config } = (await import("../config/load.ts")).loadConfig(file);
        known.config = () => config;
      };
      return undefined;
    },
    terms() {
      load ??= async () => {
        known.terms = (await import("./inspect/explain_term.ts")).termNames;
      };
      return [];
    },
  };
  suggestFrom(known);
  for (;; load = undefined) {
    const result = suggest();
    if (load === undefined) return result;
    await (load as () => Promise<void>)();
  }
}
