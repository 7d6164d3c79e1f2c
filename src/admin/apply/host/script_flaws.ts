/** Tests what can be tested of a script without running it: its mode, interpreter and syntax. */
import { basename, isAbsolute, resolve } from "node:path";
import type { Config } from "../../../config/types.ts";
import { statIfExists } from "../../../os/disk/file_errors.ts";
import { isWithin } from "../../../os/disk/mount_table.ts";
import { runToEnd } from "../../../os/process/run_program.ts";
import { referencedFiles, scriptsIn } from "../../../resource/host/named_files.ts";
import { locateProgram, ProgramNotFound } from "../../../resource/process/program.ts";

const TIMEOUT_MS = 30_000;
const COMPILE = "import sys; compile(open(sys.argv[1], 'rb').read(), sys.argv[1], 'exec')";
/** The options that only parse a file. Perl has none, because -c runs the BEGIN blocks. */
const PARSE_ONLY: Readonly<Record<string, readonly string[]>> = {
  sh: ["-n"],
  ash: ["-n"],
  dash: ["-n"],
  ksh: ["-n"],
  zsh: ["-n"],
  // A script may enable this option itself, which a mere parse would not notice.
  bash: ["-O", "extglob", "-n"],
  python: ["-c", COMPILE],
  ruby: ["-c"],
  php: ["-l"],
};

/**
 * Why a script cannot work, as a phrase that follows its path. Returns null if no flaw was found.
 *
 * @param content the file that has the future content of `path`
 */
export async function flawOf(
  config: Config,
  path: string,
  content: string,
): Promise<string | null> {
  const info = statIfExists(content);
  if (!info || !isProgram(config, path)) return null;
  const values = [...valuesIn([config.cluster, config.groups, config.hooks, config.checks])]
    .concat([...valuesIn([config.nodes, config.volumes])]);
  const named = values.map((value) => interpreterIn(value, path)).find(Boolean);
  if (!named && (info.mode! & 0o111) === 0) return `is not executable. Run "chmod +x ${path}"`;
  const line = named ? "" : /^#!(.*)/.exec((await Deno.readTextFile(content)).split("\n", 1)[0]!
    .replace(/\r$/, "\0"))?.[1] ?? "";
  if (line.endsWith("\0")) return "has Windows line endings. Convert them with dos2unix";
  const interpreter = named ?? interpreterOf(line);
  if (interpreter === undefined || isOnMount(config, interpreter)) return null;
  // Such a path depends on the working directory of the command.
  if (interpreter.includes("/") && !isAbsolute(interpreter)) return null;
  // A resource with its own PATH may find another program of that name.
  const setsPath = values.some((value) => Object.hasOwn(value, "PATH"));
  if (setsPath && !interpreter.startsWith("/")) return null;
  let program: string;
  try {
    program = await locateProgram(interpreter, Deno.env.get("PATH") ?? "");
  } catch (error) {
    if (error instanceof ProgramNotFound) return `needs the interpreter ${interpreter}. Install it`;
    if (!(error instanceof Deno.errors.PermissionDenied)) throw error;
    return `needs the interpreter ${interpreter}, which is not executable. Correct its permissions`;
  }
  const options = PARSE_ONLY[basename(interpreter).replace(/[\d.]+$/, "")];
  if (options === undefined) return null;
  const { outcome, stdout, stderr } = await runToEnd([program, ...options, content], TIMEOUT_MS);
  if (outcome !== "failed") return null;
  const lines = (stderr.trim() || stdout.trim()).replaceAll(content, path).split("\n");
  const reason = lines.filter((it) => !/^(Traceback|\s+File "<string>"|[\s^~]*$)/.test(it));
  return `has a syntax error: ${reason.slice(0, 4).map((it) => it.trim()).join("; ")}`;
}

/** The definitions of projects and guests are copied like scripts, but are not run. */
function isProgram(config: Config, path: string): boolean {
  const isDefinition = config.groups.flatMap(({ resources }) => resources).some((it) =>
    it.kind === "compose" && it.files.includes(path) || it.kind === "vm" && it.xml === path
  );
  return !isDefinition &&
    referencedFiles(config).some((it) => it.path === path && it.kind === "script");
}

function* valuesIn(value: unknown): Generator<object> {
  if (typeof value !== "object" || value === null) return;
  yield value;
  for (const inner of Object.values(value)) yield* valuesIn(inner);
}

/** The interpreter, if a value is a command line that passes the script to one. */
function interpreterIn(value: object, path: string): string | undefined {
  const [program, first] = Array.isArray(value) ? value : [];
  if (typeof program !== "string" || typeof first !== "string" || program === path) return;
  const isSame = isAbsolute(first) ? resolve(first) === path : basename(first) === basename(path);
  return isSame && scriptsIn([program, path]).includes(path) ? program : undefined;
}

/** Returns undefined if the options of env(1) hide the interpreter. */
function interpreterOf(firstLine: string): string | undefined {
  const [program = "", argument = ""] = firstLine.trim().split(/\s+/);
  if (basename(program) !== "env") return program || undefined;
  return /^[^-=][^=]*$/.test(argument) ? argument : undefined;
}

function isOnMount({ groups }: Config, path: string): boolean {
  return groups.flatMap(({ resources }) => resources)
    .some((each) => each.kind === "mount" && isWithin(path, each.path));
}
