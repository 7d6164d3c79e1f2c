/**
 * Rewrites the table `SECONDS` of `durations.ts` from logs of the test runner, which are the arguments.
 * It adds no file of the quick set, because an entry would remove the file from that set.
 *
 * @module
 */
import { filesUnder, ROOT, textOf } from "../source_tree.ts";
import { SECONDS } from "./durations.ts";
import { select } from "./plan.ts";

const PATH = "tools/test/durations.ts";
/** The heading of a process that ran a single file. */
const HEADING = /^# ([\d.]+) s: (\S+)$/gm;

const rest = select(filesUnder("tests"), "rest");
const seconds = { ...SECONDS };
for (const log of Deno.args) {
  for (const [, time, file = ""] of Deno.readTextFileSync(log).matchAll(HEADING)) {
    if (rest.includes(file)) seconds[file] = Math.ceil(Number(time));
  }
}
const rows = Object.keys(seconds).sort().map((file) => `  "${file}": ${seconds[file]},\n`);
const text = textOf(PATH).replace(/(?<=const SECONDS.*\{\n)[^}]*/, rows.join(""));
Deno.writeTextFileSync(`${ROOT}/${PATH}`, text);
