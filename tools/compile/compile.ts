/**
 * `deno task compile` builds dist/bascule, a single executable file that needs no Deno
 * installation, cache or network access at run time.
 *
 * The file consists of a small launcher, the Deno executable, glibc and the bundled program.
 * src/native/launcher.c describes how it starts.
 *
 * @module
 */
import { errorMessage } from "../../src/base/errors.ts";
import { NATIVE } from "./architectures.ts";
import { bundle } from "./bundle.ts";
import { compileLauncher, joinParts, writeExecutable } from "./executable_file.ts";
import { librariesFor } from "./libraries.ts";

export interface CompileOptions {
  /** Folder with deno.json. */
  readonly root: string;
  /** Path of the main module. */
  readonly entry: string;
  /** The path of the executable to write. Its folder is created if necessary. */
  readonly output: string;
  /** Receives progress messages. */
  readonly say: (line: string) => void;
}

/**
 * Builds the executable.
 *
 * @throws with the reason and the fix if it cannot be built
 */
export async function compile({ root, entry, output, say }: CompileOptions): Promise<void> {
  await Deno.mkdir(output.replace(/\/?[^/]*$/, "") || ".", { recursive: true });
  const launcher = await compileLauncher();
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
      say: (line) => write(Deno.stdout, line),
    });
  } catch (error) {
    write(Deno.stderr, `compile: ${errorMessage(error)}`);
    Deno.exitCode = 1;
  }
}
