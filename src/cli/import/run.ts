/** Runs an import and writes its result. */
import { importConfiguration, type Imported } from "../../import/import.ts";
import type { Answers } from "../../import/result/answers.ts";
import { ImportError } from "../../import/tree/item.ts";
import { writeNewFile } from "../../os/disk/durable_file.ts";
import { CommandError, EXIT } from "../../base/exit.ts";
import { reasonOf } from "../../os/disk/file_errors.ts";
import { printConfiguration } from "../base/draft_output.ts";
import { printError, printLine } from "../base/output.ts";
import { readFiles, THIS_MACHINE } from "./old_files.ts";
import { askForGaps, fenceAgentsOf, serverOf } from "./questions.ts";

export interface ImportOptions {
  readonly files: readonly string[];
  readonly output: string | undefined;
  readonly servers: readonly string[];
  readonly witness: string | undefined;
  readonly fenceAgents: readonly string[];
  readonly fence: string | undefined;
  readonly survivor: boolean;
  readonly sizes: readonly string[];
  readonly verbose: boolean;
}

/** Returns exit status 0 if the result was written, even if it is incomplete. */
export function runImport(options: ImportOptions): number {
  const { output } = options;
  const { text, summary, hasFailed } = convert(options);
  if (hasFailed) {
    throw new CommandError([...summary, "", "No configuration was written."].join("\n"));
  }
  if (output === undefined) printConfiguration(text);
  else writeResult(output, text);
  printError(summary.join("\n"));
  if (output !== undefined) printLine(`${output}: written`);
  return EXIT.done;
}

function convert(
  { files: paths, servers, witness, fenceAgents, fence, survivor, sizes, verbose }: ImportOptions,
): Imported {
  const plain: Answers = {
    servers: servers.map(serverOf),
    witness: witness === undefined ? undefined : serverOf(witness),
    fence,
    survivor,
    sizes,
  };
  try {
    const answers = { ...plain, fenceAgents: fenceAgentsOf(fenceAgents) };
    const files = readFiles(paths);
    const run = (given: Answers) => importConfiguration(files, THIS_MACHINE, given, verbose);
    const canAsk = Deno.stdin.isTerminal() && Deno.stderr.isTerminal();
    return canAsk ? askForGaps(run, answers) : run(answers);
  } catch (error) {
    if (error instanceof ImportError) throw new CommandError(error.message, EXIT.usage);
    throw error;
  }
}

function writeResult(path: string, text: string): void {
  try {
    writeNewFile(path, new TextEncoder().encode(text), 0o600);
  } catch (error) {
    const why = error instanceof Deno.errors.AlreadyExists
      ? "already exists and was not changed. Specify a different file"
      : `cannot be written: ${reasonOf(error)}`;
    throw new CommandError(`${path}: ${why}`);
  }
}
