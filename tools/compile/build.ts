/** Builds the executable in memory, for this machine's architecture or by cross-compiling. */
import { Buffer } from "node:buffer";
import { outputOf } from "../programs.ts";
import { ROOT } from "../source_tree.ts";
import { type Architecture, compilerFor, NATIVE, TARGETS } from "./architectures.ts";
import { type Bundle, bundle } from "./bundle.ts";
import { compileLauncher, joinParts, type Parts } from "./executable_file.ts";
import { librariesFor } from "./libraries.ts";

export { type Architecture, NATIVE };

/** An executable, and the description of the libraries that it contains. */
export interface Build {
  readonly executable: Uint8Array;
  /** The licences of the bundled libraries, or "" if there are none. */
  readonly notice: string;
  /** Their source packages, such as `glibc 2.36-9`. */
  readonly sources: readonly string[];
}

type Runtime = Pick<Parts, "launcher" | "deno">;

const runtimes: Partial<Record<Architecture, Promise<Runtime>>> = {};
let program: Promise<Bundle> | undefined;

/** Builds bascule. With `bundled`, the executable also runs on hosts without glibc. */
export async function buildExecutable(
  architecture: Architecture,
  { bundled }: { readonly bundled: boolean },
): Promise<Build> {
  const bundledProgram = await (program ??= bundle(ROOT, `${ROOT}/main.ts`));
  const parts = {
    ...await (runtimes[architecture] ??= runtimeFor(architecture)),
    program: bundledProgram,
    libraries: bundled ? await librariesFor(architecture) : undefined,
  };
  const { notice = "", sources = [] } = parts.libraries ?? {};
  return { executable: Buffer.concat(joinParts(parts)), notice, sources };
}

async function runtimeFor(architecture: Architecture): Promise<Runtime> {
  const launcher = await compileLauncher(await compilerFor(architecture));
  if (architecture === NATIVE) return { launcher, deno: await Deno.readFile(Deno.execPath()) };
  const cwd = await Deno.makeTempDir({ prefix: "bascule-deno-" });
  try {
    const release = `${TARGETS[architecture].deno}@${Deno.version.deno}`;
    const archive = await outputOf(["npm", "pack", release], "npm", { cwd });
    await outputOf(["tar", "-xzf", archive.trim(), "package/deno"], "tar", { cwd });
    return { launcher, deno: await Deno.readFile(`${cwd}/package/deno`) };
  } finally {
    await Deno.remove(cwd, { recursive: true });
  }
}
