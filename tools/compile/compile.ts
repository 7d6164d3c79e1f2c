/**
 * `deno task compile` builds dist/bascule, a single executable file that needs no Deno
 * installation, cache or network access at run time.
 *
 * The file consists of a small launcher, the Deno executable, glibc and the bundled program.
 * src/native/launcher.c describes how it starts. If there is no C compiler but `denort` is
 * available, the file is built with `deno compile` instead. That form has no guard, because the
 * guard is part of the launcher. The program is bundled first in both cases, so both forms run the
 * same code, and a worker is created with `new Worker(Deno.mainModule)`.
 *
 * @module
 */
import { errorMessage } from "../../src/base/errors.ts";
import { NATIVE } from "./architectures.ts";
import { bundle, selfContained } from "./bundle.ts";
import { currentInstallation, type DenoInstallation, findDenort } from "./denort.ts";
import { compileLauncher, joinParts, writeExecutable } from "./executable_file.ts";
import { librariesFor } from "./libraries.ts";

/** The timeout of `deno compile`, in milliseconds. */
const DENO_COMPILE_DEADLINE = 120_000;

export interface CompileOptions {
  /** Folder with deno.json. */
  readonly root: string;
  /** Path of the main module. */
  readonly entry: string;
  /** The path of the executable to write. Its folder is created if necessary. */
  readonly output: string;
  /** The settings that determine where to look for denort. */
  readonly surroundings: DenoInstallation;
  /** Receives progress messages. */
  readonly say: (line: string) => void;
}

/**
 * Builds the executable.
 *
 * @returns the method that was used
 * @throws with the reason and the fix if neither method works
 */
export async function compile(options: CompileOptions): Promise<"deno compile" | "launcher"> {
  const { root, entry, output, say } = options;
  await Deno.mkdir(output.replace(/\/?[^/]*$/, "") || ".", { recursive: true });
  let launcher: Uint8Array;
  try {
    launcher = await compileLauncher();
  } catch (error) {
    const denort = findDenort(options.surroundings);
    if (denort === undefined) throw error;
    const problem = await denoCompile(options);
    if (problem !== undefined) {
      say(`deno compile did not work with ${denort}: ${problem}`);
      throw error;
    }
    say(`${output}: made by deno compile, WITHOUT THE GUARD: ${errorMessage(error)}`);
    return "deno compile";
  }
  const deno = await readDeno();
  const program = await bundle(root, entry);
  // Only Debian and its derivatives provide the libraries. Other systems can still build for
  // hosts that have glibc.
  const libraries = await librariesFor(NATIVE).catch((error) => {
    say(`${output} REQUIRES GLIBC ON THE HOST, because none was bundled: ${errorMessage(error)}`);
    return undefined;
  });
  await writeExecutable(output, joinParts({ launcher, deno, program, libraries }));
  const contents = ["launcher", `deno ${Deno.version.deno}`, ...libraries?.sources ?? []];
  say(`${output}: ${contents.join(", ")} and program in one file`);
  return "launcher";
}

/** Runs `deno compile` on the bundle; returns what went wrong, if anything. */
async function denoCompile(options: CompileOptions): Promise<string | undefined> {
  const folder = await Deno.makeTempDir({ prefix: "bascule-compile-" });
  try {
    const script = `${folder}/bascule.js`;
    await Deno.writeTextFile(script, selfContained(await bundle(options.root, options.entry)));
    const made = `${folder}/bascule`;
    const { success, stderr } = await new Deno.Command(Deno.execPath(), {
      args: ["compile", "--quiet", "--allow-all", "--no-config", "--output", made, script],
      cwd: folder,
      stdin: "null",
      env: { NO_COLOR: "1" },
      signal: AbortSignal.timeout(DENO_COMPILE_DEADLINE),
    }).output();
    if (!success) return new TextDecoder().decode(stderr).trim() || "it failed or took too long";
    await writeExecutable(options.output, [await Deno.readFile(made)]);
    return undefined;
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
}

/** Reads the Deno executable that is running this program. */
async function readDeno(): Promise<Uint8Array> {
  const path = Deno.execPath();
  const bytes = await Deno.readFile(path);
  if (new DataView(bytes.buffer).getUint32(0) !== 0x7f454c46) {
    throw new Error(
      `${path} is not an ELF executable; run this task with the deno from npm on Linux`,
    );
  }
  return bytes;
}

if (import.meta.main) {
  const write = (stream: { writeSync(p: Uint8Array): number }, line: string) =>
    stream.writeSync(new TextEncoder().encode(`${line}\n`));
  const root = new URL("../../", import.meta.url).pathname.replace(/\/$/, "");
  try {
    await compile({
      root,
      entry: Deno.args[0] ?? `${root}/main.ts`,
      output: Deno.args[1] ?? `${root}/dist/bascule`,
      surroundings: await currentInstallation(),
      say: (line) => write(Deno.stdout, line),
    });
  } catch (error) {
    write(Deno.stderr, `compile: ${errorMessage(error)}`);
    Deno.exitCode = 1;
  }
}
