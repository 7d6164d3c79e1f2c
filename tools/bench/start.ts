/**
 * `deno task bench start [EXECUTABLE...]` measures the processor time of `bascule version` with the
 * host's glibc, with the bundled one, and for other builds. The runs alternate, so that a change of
 * the machine's load affects all of them equally.
 *
 * @module
 */
import { printLine } from "../../src/cli/base/output.ts";
import { outputOf } from "../programs.ts";
import { ROOT } from "../source_tree.ts";

const ROUNDS = 400;
const TIMED = 'TIMEFORMAT="%3U %3S"; { time "$0" version >/dev/null; } 2>&1';

const subjects = [
  { name: "the host's glibc", file: `${ROOT}/dist/bascule`, libc: "" },
  { name: "the bundled glibc", file: `${ROOT}/dist/bascule`, libc: "bundled" },
  ...Deno.args.map((file) => ({ name: file, file, libc: "" })),
].map((subject) => ({ ...subject, times: [] as number[] }));

const sum = (values: readonly number[]) => values.reduce((total, value) => total + value, 0);

for (let round = 0; round < ROUNDS; round++) {
  for (const { file, libc, times } of subjects) {
    const env = { BASCULE_LIBC: libc, LC_ALL: "C" };
    const seconds = await outputOf(["bash", "-c", TIMED, file], "bash", { env });
    times.push(1000 * sum(seconds.split(" ").map(Number)));
  }
}
for (const { name, times } of subjects) {
  const mean = sum(times) / ROUNDS;
  const error = Math.sqrt(sum(times.map((time) => (time - mean) ** 2)) / (ROUNDS - 1) / ROUNDS);
  printLine(`${name}: mean ${mean.toFixed(1)} ms, standard error ${error.toFixed(1)} ms`);
}
