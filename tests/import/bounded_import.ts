/** Imports in a child process with limits, so that an endless loop fails a test and harms nothing. */

import { importConfiguration } from "../../src/import/import.ts";
import { ImportError, type SourceFile } from "../../src/import/tree/item.ts";
import { ran } from "../shell.ts";
import { NOWHERE } from "./importing.ts";

/** The files of one import. They pass through JSON, so they cannot include other files. */
export type Input = readonly Pick<SourceFile, "name" | "text">[];

/** How an import has ended. `text` is the configuration, or the message of an error. */
export interface Outcome {
  readonly kind: "result" | "refusal" | "crash";
  readonly text: string;
}

const HEAP_MIB = 256;
/** Processor time does not depend on the load of the machine. An import needs about 2 ms of it. */
const SECONDS = { start: 10, perInput: 0.02 } as const;

/** The outcome of each input. If one exceeds a limit, it is a crash and ends the list. */
export async function outcomesOf(inputs: readonly Input[]): Promise<Outcome[]> {
  const path = await Deno.makeTempFile({ prefix: "bascule-import-" });
  try {
    await Deno.writeTextFile(path, JSON.stringify(inputs));
    const seconds = Math.ceil(SECONDS.start + SECONDS.perInput * inputs.length);
    const [code, output, errors] = await ran([
      ...["sh", "-c", `ulimit -c 0 && ulimit -t ${seconds} && exec "$@"`, "sh"],
      ...[Deno.execPath(), "run", "-A", "--quiet", `--v8-flags=--max-old-space-size=${HEAP_MIB}`],
      ...[import.meta.filename!, path],
    ]);
    const outcomes: Outcome[] = output.split("\n").slice(0, -1).map((line) => JSON.parse(line));
    if (code === 0) return outcomes;
    const text = `the import did not end within ${seconds} s and ${HEAP_MIB} MiB: ${errors}`;
    return [...outcomes, { kind: "crash", text }];
  } finally {
    await Deno.remove(path);
  }
}

function outcomeOf(input: Input): Outcome {
  try {
    const { text } = importConfiguration(input, NOWHERE, {}, true);
    return { kind: "result", text: text.replace(/\n# {3}/g, " ") };
  } catch (error) {
    if (error instanceof ImportError) return { kind: "refusal", text: error.message };
    return { kind: "crash", text: `${(error as Error).stack}` };
  }
}

if (import.meta.main) {
  for (const input of JSON.parse(Deno.readTextFileSync(Deno.args[0]!))) {
    // deno-lint-ignore no-console
    console.log(JSON.stringify(outcomeOf(input)));
  }
}
