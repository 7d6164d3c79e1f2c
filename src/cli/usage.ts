/** Help, shell completion and usage errors, which need the grammar of all commands. */
import { runParserSync } from "@optique/core/facade";
import { formatMessage, type Message, message } from "@optique/core/message";
import { EXIT, PLUGIN_EXIT } from "../base/exit.ts";
import { grammarOf, type Work } from "./base/grammar.ts";
import { globalOptions } from "./base/options.ts";
import { printError, printLine } from "./base/output.ts";
import { loadCommands } from "./commands.ts";
import { VERSION } from "./inspect/version.ts";

const BRIEF: Message =
  message`High availability for two or three Linux machines: failover and replicated storage.`;

/**
 * Parses any command line. If it prints help or a usage error, the resulting function only returns
 * the exit code.
 */
export async function parseWithHelp(args: readonly string[]): Promise<Work> {
  const program = grammarOf(await loadCommands(), globalOptions);
  const end = (exitCode: number) => () => Promise.resolve(exitCode);
  return runParserSync<typeof program, Work, Work>(
    program,
    "bascule",
    args,
    {
      brief: BRIEF,
      // The default usage line lists every command with all of its options, which fills several
      // screens.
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
        const problem = args.length === 0 ? "No command was given." : oneLine(error);
        printError(`bascule: ${problem} See "bascule --help".`);
        // A monitoring system would take the usual code 2 for a critical state of the cluster.
        return end(args.includes("--nagios") ? PLUGIN_EXIT.UNKNOWN : EXIT.usage);
      },
    },
  );
}

function oneLine(error: Message): string {
  return formatMessage(error).replace(/\s*\n\s*/g, " ");
}

/** Returns the width of the terminal or, without one, a width that suits mail and pagers. */
function helpWidth(): number {
  const columns = Deno.stdout.isTerminal() ? Deno.consoleSize().columns : 100;
  return Math.max(60, columns);
}
