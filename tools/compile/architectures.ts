/** The processor architectures for which the executable can be built. */
import { outputOf } from "../programs.ts";

/** For each architecture: the GNU triplet, glibc's loader and the npm package of Deno. */
export const TARGETS = {
  amd64: {
    triplet: "x86_64-linux-gnu",
    loader: "ld-linux-x86-64.so.2",
    deno: "@deno/linux-x64-glibc",
  },
  arm64: {
    triplet: "aarch64-linux-gnu",
    loader: "ld-linux-aarch64.so.1",
    deno: "@deno/linux-arm64-glibc",
  },
} as const;

/** Debian's name for a processor architecture. */
export type Architecture = keyof typeof TARGETS;

/** The architecture of this machine. */
export const NATIVE: Architecture = Deno.build.arch === "aarch64" ? "arm64" : "amd64";

/** Returns the C compiler. If a cross-compiler is missing, throws with the packages to install. */
export async function compilerFor(architecture: Architecture): Promise<string> {
  if (architecture === NATIVE) return "cc";
  const { triplet } = TARGETS[architecture];
  const packages = `gcc-${triplet.replace("_", "-")} libc6-dev-${architecture}-cross`;
  await outputOf([`${triplet}-gcc`, "--version"], packages);
  return `${triplet}-gcc`;
}
