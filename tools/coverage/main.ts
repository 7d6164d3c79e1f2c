/**
 * `deno task coverage [PATH...]` runs tests on an instrumented copy of the repository, and reports which
 * statements of `src` they reached. It also reports after a failure or an interruption.
 */
import { existsSync } from "node:fs";
import { dirname } from "node:path";
import { writeAllSync } from "../../src/os/write_all.ts";
import { filesUnder, ROOT } from "../source_tree.ts";
import { select } from "../test/plan.ts";
import { instrument } from "./instrument.ts";
import { summary, unreached } from "./report.ts";

const OUTPUT = `${ROOT}/dist/coverage`;
const COPY = `${OUTPUT}/tree`;
const HITS = `${OUTPUT}/hits`;
/**
 * The tests that coverage skips: lab tests, whose guests cannot record hits, and tests that read or
 * patch the source text.
 */
const EXCLUDED = /^tests\/(lab\/|docs\/|tools\/|tidy_test)/;

function print(line: string): void {
  writeAllSync(Deno.stdout, new TextEncoder().encode(`${line}\n`));
}

function copyRepository(): void {
  if (existsSync(OUTPUT)) Deno.removeSync(OUTPUT, { recursive: true });
  for (const path of filesUnder().filter((path) => path !== ".git")) {
    Deno.mkdirSync(dirname(`${COPY}/${path}`), { recursive: true });
    Deno.copyFileSync(`${ROOT}/${path}`, `${COPY}/${path}`);
  }
  // Link the Git history into the copy, because the upgrade tests build earlier releases from it.
  Deno.symlinkSync(`${ROOT}/.git`, `${COPY}/.git`);
}

async function runTests(files: readonly string[]): Promise<number> {
  const args = ["run", "-A", "tools/test.ts", "--all", ...files];
  const runner = new Deno.Command(Deno.execPath(), { args, cwd: COPY, stdin: "null" }).spawn();
  for (const signal of ["SIGINT", "SIGTERM"] as const) {
    Deno.addSignalListener(signal, () => runner.kill(signal));
  }
  return (await runner.status).code;
}

const files = select(filesUnder("tests"), "all", Deno.args).filter((file) => !EXCLUDED.test(file));
if (files.length === 0) {
  print(`No test file in ${Deno.args.join(", ")} can be measured.`);
  Deno.exit(1);
}
copyRepository();
const probes = instrument(COPY, HITS);
const code = await runTests(files);
const hits = Deno.readFileSync(HITS);
const results = probes.map((probe, index) => ({ ...probe, reached: hits[index] === 1 }));
Deno.writeTextFileSync(`${OUTPUT}/unreached.txt`, unreached(results));
print(`\n${summary(results)}\n\nThe other statements are listed in ${OUTPUT}/unreached.txt.`);
Deno.exit(code);
