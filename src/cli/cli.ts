/**
 * The command line. {@link runCli} parses the arguments and runs the selected command.
 * `commands.ts` lists the commands, `base/command.ts` defines what a command is, and
 * `base/options.ts` contains the global options. Results go to standard output. Errors go to
 * standard error, and state the problem and how to fix it.
 *
 * @module
 */
import { object, or } from "@optique/core/constructs";
import { runParserSync } from "@optique/core/facade";
import { formatMessage, type Message, message } from "@optique/core/message";
import { map } from "@optique/core/modifiers";
import { commands } from "./commands.ts";
import { CommandError, EXIT, PLUGIN_EXIT } from "./base/exit.ts";
import { globalOptions } from "./base/options.ts";
import { printError, printLine } from "./base/output.ts";
import { VERSION } from "./inspect/version.ts";

const BRIEF: Message =
  message`High availability for two or three Linux machines: failover and replicated storage.`;

/**
 * Runs the command line `args` (without the program's name) and resolves to the exit code: 0 done,
 * 1 failed, 2 bad usage or bad configuration. Never rejects.
 */
export async function runCli(args: readonly string[]): Promise<number> {
  try {
    return await parse(args)();
  } catch (error) {
    if (error instanceof CommandError) {
      printError(error.message);
      return error.exitCode;
    }
    printError(`bascule: ${error instanceof Error ? error.message : String(error)}`);
    if (error instanceof Error && error.stack !== undefined) printError(error.stack);
    return EXIT.failed;
  }
}

/** The whole grammar; its value is the work to do. */
const program = map(
  object({
    globals: globalOptions,
    command: or(...commands),
  }),
  ({ globals, command }) => () => command.action(globals),
);

/** The work that a command line asks for; for help and for mistakes, to return their exit code. */
function parse(args: readonly string[]): () => Promise<number> {
  const end = (exitCode: number) => () => Promise.resolve(exitCode);
  return runParserSync<typeof program, () => Promise<number>, () => Promise<number>>(
    program,
    "bascule",
    args,
    {
      brief: BRIEF,
      // Every command with all its options would fill screens.
      usageLine: [{ type: "argument", metavar: "COMMAND" }],
      description: message`Run "bascule COMMAND --help" for the details and options of a command.`,
      maxWidth: helpWidth(),
      help: { command: true, option: { names: ["-h", "--help"] }, onShow: () => end(EXIT.done) },
      version: { value: VERSION, option: true, onShow: () => end(EXIT.done) },
      completion: { command: { names: ["completions"] }, onShow: end },
      showDefault: true,
      aboveError: "none",
      stdout: (text) => printLine(text.replace(/ +$/gm, "")),
      stderr: () => {},
      onError: (_, error) => {
        printError(`bascule: ${oneLine(error)} See "bascule --help".`);
        // A monitoring system would take the usual code 2 for a critical state of the cluster.
        return end(args.includes("--nagios") ? PLUGIN_EXIT.UNKNOWN : EXIT.usage);
      },
    },
  );
}

function oneLine(error: Message): string {
  return formatMessage(error).replace(/\s*\n\s*/g, " ");
}

/** Columns of the terminal; where there is none, what mail and pagers show well. */
function helpWidth(): number {
  const columns = Deno.stdout.isTerminal() ? Deno.consoleSize().columns : 100;
  return Math.max(60, columns);
}
