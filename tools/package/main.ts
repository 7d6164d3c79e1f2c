/**
 * `deno task package [--arch amd64|arm64] [--output DIR]`: builds the Debian package.
 *
 * @module
 */
import { resolve } from "node:path";
import { object } from "@optique/core/constructs";
import { withDefault } from "@optique/core/modifiers";
import { option } from "@optique/core/primitives";
import { choice, string } from "@optique/core/valueparser";
import { runSync } from "@optique/run";
import { errorMessage } from "../../src/base/errors.ts";
import { printError, printLine } from "../../src/cli/base/output.ts";
import { VERSION } from "../../src/cli/inspect/version.ts";
import { ROOT } from "../source_tree.ts";
import { writePackage } from "./debian.ts";
import { executableFor, NATIVE } from "./executable.ts";
import { outputOf } from "./programs.ts";

/**
 * Returns the date of the last commit, or the current time if the tree is modified or is not a
 * repository.
 */
async function dateOfSources(): Promise<Date> {
  const git = (...args: string[]) => outputOf(["git", ...args], "git", { cwd: ROOT });
  const changes = await git("status", "--porcelain").catch(() => null);
  return changes === "" ? new Date((await git("log", "-1", "--format=%cI")).trim()) : new Date();
}

const { architecture, output } = runSync(
  object({
    architecture: withDefault(option("--arch", choice(["amd64", "arm64"])), NATIVE),
    output: withDefault(option("--output", string({ metavar: "DIR" })), `${ROOT}/dist`),
  }),
  {
    programName: "deno task package",
    args: Deno.args,
    help: "option",
    errorExitCode: 2,
    showChoices: true,
  },
);
try {
  await Deno.mkdir(output, { recursive: true });
  const date = await dateOfSources();
  // The date in the version makes apt treat the package of a later commit as an upgrade.
  const version = `${VERSION}+${date.toISOString().replace(/\D/g, "").slice(0, 14)}`;
  const executable = await executableFor(architecture);
  printLine(await writePackage({ version, date, architecture, executable }, resolve(output)));
} catch (error) {
  printError(`package: ${errorMessage(error)}`);
  Deno.exitCode = 1;
}
