/**
 * `deno task package [--arch ARCH]... [--format FORMAT]... [--output DIR]`: builds the Debian package
 * or other formats. `deno task release` builds and checks all formats for all architectures. It
 * requires `--maintainer "NAME <EMAIL>"`, and a commit on which the full set of tests has passed.
 *
 * @module
 */
import { resolve } from "node:path";
import { object } from "@optique/core/constructs";
import { multiple, optional, withDefault } from "@optique/core/modifiers";
import { option } from "@optique/core/primitives";
import { choice, string } from "@optique/core/valueparser";
import { runSync } from "@optique/run";
import manifest from "../../package.json" with { type: "json" };
import { errorMessage } from "../../src/base/errors.ts";
import { printError, printLine } from "../../src/cli/base/output.ts";
import { VERSION } from "../../src/cli/inspect/version.ts";
import { filesUnder, ROOT } from "../source_tree.ts";
import { cleanCommit } from "../test/full_runs.ts";
import { select } from "../test/plan.ts";
import { buildExecutable, NATIVE } from "../compile/build.ts";
import { FORMAT_NAMES, FORMATS, writeChecksums, writeServiceFiles } from "./formats.ts";
import { outputOf } from "../programs.ts";
import { checkRelease } from "./release_check.ts";

/**
 * Returns the date of the last commit, or the current time if the tree is modified or is not a
 * repository.
 */
async function dateOfSources(): Promise<Date> {
  if (await cleanCommit(ROOT) === null) return new Date();
  const date = await outputOf(["git", "log", "-1", "--format=%cI"], "git", { cwd: ROOT });
  return new Date(date.trim());
}

const ARCHITECTURES = ["amd64", "arm64"] as const;

const options = runSync(
  object({
    architectures: multiple(option("--arch", choice(ARCHITECTURES))),
    formats: multiple(option("--format", choice(FORMAT_NAMES))),
    isRelease: option("--release"),
    maintainer: optional(option("--maintainer", string({ metavar: "CONTACT" }))),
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

function selected<T>(given: readonly T[], all: readonly T[], usual: T): readonly T[] {
  if (given.length > 0) return [...new Set(given)];
  return options.isRelease ? all : [usual];
}

const { maintainer } = options;
const CONTACT = /^[^<>\s][^<>\r\n]* <[^<>@\s]+@[^<>@\s]+>$/;
if (maintainer === undefined ? options.isRelease : !CONTACT.test(maintainer)) {
  printError('package: specify the maintainer of the packages as --maintainer "NAME <EMAIL>"');
  Deno.exit(2);
}

try {
  const pinned = manifest.optionalDependencies["@deno/linux-x64-glibc"];
  if (Deno.version.deno !== pinned) {
    throw new Error(`packages must contain Deno ${pinned}. Build them with "deno task"`);
  }
  if (options.isRelease) {
    for (const line of await checkRelease(ROOT, select(filesUnder("tests"), "full"))) {
      printError(line);
    }
  }
  const folder = resolve(options.output);
  await Deno.mkdir(folder, { recursive: true });
  const date = await dateOfSources();
  // The date in the version makes apt and dnf treat the package of a later commit as an upgrade.
  const version = `${VERSION}+${date.toISOString().replace(/\D/g, "").slice(0, 14)}`;
  const formats = selected(options.formats, FORMAT_NAMES, "deb");
  const paths = formats.includes("executable") ? await writeServiceFiles(folder) : [];
  for (const architecture of selected(options.architectures, ARCHITECTURES, NATIVE)) {
    for (const { bundled, write, lint } of formats.map((name) => FORMATS[name])) {
      const { executable } = await buildExecutable(architecture, { bundled });
      const path = await write({ version, date, maintainer, architecture, executable }, folder);
      if (options.isRelease) await lint?.(path);
      paths.push(path);
      printLine(path);
    }
  }
  if (options.isRelease) printLine(await writeChecksums(paths, folder));
} catch (error) {
  printError(`package: ${errorMessage(error)}`);
  Deno.exitCode = 1;
}
