/**
 * `deno task test:cost [BEFORE] AFTER` lists the processor time of each test file in a log of the test
 * runner, or its change between two logs.
 *
 * @module
 */
import { errorMessage } from "../../src/base/errors.ts";
import { writeAllSync } from "../../src/os/write_all.ts";
import { familyOf } from "./plan.ts";

/** The two lines with which the runner introduces the output of a process. */
const HEADING = /^# [\d.]+ s: (.+)\n# ([\d.]+) s of processor time(, without)?/gm;

function processesIn(log: string) {
  const processes = [...log.matchAll(HEADING)].map(([, files = "", seconds, omission]) => (
    { files: files.split(" "), seconds: Number(seconds), isPartial: omission !== undefined }
  ));
  if (processes.length === 0) throw new Error("A file is not the log of a set of tests.");
  return processes;
}

/** The table for one log or for two, with the highest time or increase first and the total last. */
export function timeTable(logs: readonly string[]): string {
  const runs = logs.map(processesIn);
  // A new file changes how its family is divided, so only the whole family can be compared.
  const shared = runs.flat().flatMap(({ files }) => files.length > 1 ? familyOf(files[0]!) : []);
  const nameOf = (file: string) => shared.includes(familyOf(file)) ? familyOf(file) : file;
  const names = new Set(runs.flat().map(({ files }) => nameOf(files[0]!)));
  const rowOf = (name: string, includes: (file: string) => boolean) => {
    const times = runs.map((run) =>
      run.reduce((sum, { files, seconds }) => includes(files[0]!) ? sum + seconds : sum, 0)
    );
    const change = times.length > 1 ? [times[1]! - times[0]!] : [];
    return { name, numbers: [...times, ...change] };
  };
  const rows = [...names].map((name) => rowOf(name, (file) => nameOf(file) === name))
    .sort((one, other) => other.numbers.at(-1)! - one.numbers.at(-1)!);
  const line = (cells: string[], name: string) =>
    `${cells.map((cell) => cell.padStart(8)).join("")}  ${name}\n`;
  const lines = [...rows, rowOf("total", () => true)]
    .map(({ name, numbers }) => line(numbers.map((each) => each.toFixed(1)), name));
  if (runs.flat().some(({ isPartial }) => isPartial)) {
    lines.push("Some of these times omit daemons and killed processes.\n");
  }
  const columns = runs.length > 1 ? ["before", "after", "added"] : ["used"];
  return line(columns, "processor time in seconds") + lines.join("");
}

if (import.meta.main) {
  const encode = (text: string) => new TextEncoder().encode(text);
  try {
    if (![1, 2].includes(Deno.args.length)) {
      throw new Error("usage: deno task test:cost [LOG_BEFORE] LOG");
    }
    const logs = Deno.args.map((path) => Deno.readTextFileSync(path));
    writeAllSync(Deno.stdout, encode(timeTable(logs)));
  } catch (error) {
    writeAllSync(Deno.stderr, encode(`${errorMessage(error)}\n`));
    Deno.exit(2);
  }
}
