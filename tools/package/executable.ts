/** Builds the executable of a package, for this machine's architecture or by cross-compiling. */
import { Buffer } from "node:buffer";
import { bundle } from "../compile/bundle.ts";
import { compileLauncher, joinParts } from "../compile/executable_file.ts";
import { ROOT } from "../source_tree.ts";
import { outputOf } from "./programs.ts";

/**
 * For each Debian architecture: the npm package of Deno, the cross compiler, and the Debian
 * packages that provide it.
 */
const FOREIGN = {
  amd64: {
    deno: "@deno/linux-x64-glibc",
    compiler: "x86_64-linux-gnu-gcc",
    from: "gcc-x86-64-linux-gnu libc6-dev-amd64-cross",
  },
  arm64: {
    deno: "@deno/linux-arm64-glibc",
    compiler: "aarch64-linux-gnu-gcc",
    from: "gcc-aarch64-linux-gnu libc6-dev-arm64-cross",
  },
} as const;

/** Debian's name for a processor architecture. */
export type Architecture = keyof typeof FOREIGN;

/** The architecture of this machine. */
export const NATIVE: Architecture = Deno.build.arch === "aarch64" ? "arm64" : "amd64";

/**
 * Builds the executable. It always uses the launcher, so that the result does not depend on Deno's
 * cache.
 */
export async function executableFor(architecture: Architecture): Promise<Uint8Array> {
  const runtime = architecture === NATIVE
    ? { launcher: await compileLauncher(), deno: await Deno.readFile(Deno.execPath()) }
    : await foreignRuntime(architecture);
  const program = await bundle(ROOT, `${ROOT}/main.ts`);
  return Buffer.concat(joinParts({ ...runtime, program }));
}

async function foreignRuntime(architecture: Architecture) {
  const { deno, compiler, from } = FOREIGN[architecture];
  await outputOf([compiler, "--version"], from);
  const launcher = await compileLauncher(compiler);
  const cwd = await Deno.makeTempDir({ prefix: "bascule-deno-" });
  try {
    const archive = await outputOf(["npm", "pack", `${deno}@${Deno.version.deno}`], "npm", { cwd });
    await outputOf(["tar", "-xzf", archive.trim(), "package/deno"], "tar", { cwd });
    return { launcher, deno: await Deno.readFile(`${cwd}/package/deno`) };
  } finally {
    await Deno.remove(cwd, { recursive: true });
  }
}
