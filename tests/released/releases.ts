/** The files in this folder, and the executable of a released commit. */
import { must } from "../e2e/network.ts";

/** The released commits, the oldest first. */
export const RELEASES = [
  "4ba41b5",
  "7d1f035",
  "d2043cb",
  "e5c5532",
  "361059c",
  "6c17572",
  "483b1a72",
] as const;

/** The newest one, from which a running cluster must be able to upgrade. */
export const LAST_RELEASE = RELEASES[6];

/** The path of a released file, such as `7d1f035.toml`. */
export function releasedFile(name: string): string {
  return new URL(name, import.meta.url).pathname;
}

/** Writes the sources of {@linkcode LAST_RELEASE} to an existing directory. */
export async function extractRelease(directory: string): Promise<void> {
  const archive = releasedFile(`${LAST_RELEASE}.sources.tar.xz`);
  await must(["tar", "--extract", "--file", archive, "--directory", directory]);
}

/** The path of the executable of {@linkcode LAST_RELEASE}, which is compiled once and kept in `dist`. */
export async function releasedExecutable(): Promise<string> {
  const dist = new URL("../../dist", import.meta.url).pathname;
  const executable = `${dist}/bascule-${LAST_RELEASE}`;
  if (await Deno.stat(executable).then(() => true, () => false)) return executable;
  const sources = await Deno.makeTempDir({ prefix: "bascule-released-" });
  try {
    await extractRelease(sources);
    // The compiler renames its output into place, so an interrupted build leaves no executable.
    const compile = [`${sources}/tools/compile/compile.ts`, `${sources}/main.ts`, executable];
    const deno = [Deno.execPath(), "run", "-A", "--config", `${sources}/deno.json`];
    await must([...deno, ...compile], 180_000);
  } finally {
    await Deno.remove(sources, { recursive: true });
  }
  return executable;
}
