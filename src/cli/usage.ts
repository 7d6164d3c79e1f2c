/** Handles the command lines that ask for help or shell completion, or that have an error. */
import { runParserSync } from "@optique/core/facade";
import { formatMessage } from "@optique/core/message";
import { parseSync } from "@optique/core/parser";
import { EXIT, PLUGIN_EXIT } from "../base/exit.ts";
import { grammarOf, type Work } from "./base/grammar.ts";
import { configNamedIn, suggestFrom } from "./base/names.ts";
import { globalOptions } from "./base/options.ts";
import { printError, printLine } from "./base/output.ts";
import { loadCommands } from "./commands.ts";
import { catalogOf, type CommandEntry, SHELLS } from "./help/catalog.ts";
import { helpPage, overviewPage } from "./help/pages.ts";
import { afterGlobals, findError, findNamed, type Named, usageError } from "./help/usage_errors.ts";
import { VERSION } from "./inspect/version.ts";

const HELP_OPTIONS = ["-h", "--help"];
const ALL_OPTION = "--all";
/** Longer lines are hard to read, and do not suit mail and pagers. */
const MAX_WIDTH = 100;

/** The text that is printed instead of running a command. */
export interface Reply {
  readonly text: string;
  readonly isError: boolean;
}

/** Parses any command line. The resulting function runs the command, or prints the reply. */
export async function parseWithHelp(args: readonly string[]): Promise<Work> {
  const columns = Deno.stdout.isTerminal() && Deno.consoleSize().columns || MAX_WIDTH;
  const result = await interpret(args, Math.min(MAX_WIDTH, Math.max(60, columns)));
  if (typeof result === "function") return result;
  // A monitoring system would take the usual code 2 for a critical state of the cluster.
  const failure = args.includes("--nagios") ? PLUGIN_EXIT.UNKNOWN : EXIT.usage;
  return () => {
    (result.isError ? printError : printLine)(result.text);
    return Promise.resolve(result.isError ? failure : EXIT.done);
  };
}

/** Determines what a command line asks for, without printing or running anything. */
export async function interpret(args: readonly string[], width: number): Promise<Work | Reply> {
  const words = afterGlobals(args);
  if (words[0] === "completions" && SHELLS.includes(words[1] ?? "")) {
    return () => complete(words, configNamedIn(args));
  }
  const options = args.includes("--") ? args.slice(0, args.indexOf("--")) : args;
  if (options.includes("--version")) return { text: VERSION, isError: false };
  const first = await loadCommands(words.slice(0, 1));
  const commands = first.length > 0 ? first : await loadCommands();
  const program = catalogOf(commands);
  const subject = subjectOfHelp(program, options);
  const named = subject ?? findNamed(program, args);
  const { entry, rest } = named;
  if (entry.members.length > 0 ? rest.length === 0 : subject !== undefined) {
    const isOverview = entry === program && !options.includes(ALL_OPTION);
    const page = isOverview ? overviewPage : helpPage;
    return { text: page(entry, width), isError: subject === undefined };
  }
  const refusal = (error: string) => ({ text: usageError(entry, error, width), isError: true });
  if (subject !== undefined) return refusal(findError(subject)!);
  if (entry.name === "completions") return refusal(`SHELL must be one of ${SHELLS.join(", ")}.`);
  const parsed = parseSync(grammarOf(commands, globalOptions), args);
  if (parsed.success) return parsed.value;
  return refusal(findError(named) ?? formatMessage(parsed.error).replaceAll("`", ""));
}

/** Recognizes `backup list --help`, `help backup list` and `backup help list`. */
function subjectOfHelp(program: CommandEntry, args: readonly string[]): Named | undefined {
  const words = args.filter((word) => !HELP_OPTIONS.includes(word) && word !== ALL_OPTION);
  const named = findNamed(program, words);
  const { entry, rest } = named;
  if (entry.name === "help") return findNamed(program, rest);
  if (entry.members.length > 0 && rest[0] === "help") return findNamed(entry, rest.slice(1));
  return args.some((word) => HELP_OPTIONS.includes(word)) ? named : undefined;
}

/** Prints the completion script of a shell, or the suggestions that this script asks for. */
async function complete(args: readonly string[], file: string): Promise<number> {
  const { loadConfig } = await import("../config/load.ts");
  const { termNames } = await import("./inspect/explain_term.ts");
  suggestFrom({ config: () => loadConfig(file).config, terms: termNames() });
  const grammar = grammarOf(await loadCommands(), globalOptions);
  const onShow = () => EXIT.done;
  const result = runParserSync<typeof grammar, number, number>(grammar, "bascule", args, {
    help: { command: true, option: { names: ["-h", "--help"] }, onShow },
    version: { value: VERSION, option: true, onShow },
    completion: { command: { names: ["completions"] }, onShow },
    stdout: (text) => printLine(text.replace(/ +$/gm, "")),
    stderr: printError,
    onError: () => EXIT.usage,
  });
  return typeof result === "number" ? result : EXIT.usage;
}
