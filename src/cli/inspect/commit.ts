/** Identifies the Git commit of this program. */

/** Set by the main module of the executable (tools/compile/bundle.ts). */
const BUILT_FROM = (globalThis as { builtFrom?: string }).builtFrom;

/** The commit from which the executable was built, or that of the sources that are running. */
export async function ownCommit(): Promise<string> {
  return BUILT_FROM ?? await commitOf(new URL(".", Deno.mainModule));
}

/**
 * The commit that is checked out in `root`, followed by "-modified" if the files differ from it.
 * Returns "unknown" if Git is not installed, or if `root` is not the top of a repository.
 */
export async function commitOf(root: string | URL): Promise<string> {
  const git = async (...args: string[]) => {
    const { success, stdout } = await new Deno.Command("git", {
      args: ["--no-optional-locks", ...args],
      cwd: root,
      stdin: "null",
      signal: AbortSignal.timeout(30_000),
    }).output();
    if (!success) throw new Error(`git ${args[0]} failed`);
    return new TextDecoder().decode(stdout).trim();
  };
  try {
    // npm may have installed the sources inside the repository of another project.
    if (await git("rev-parse", "--show-prefix") !== "") return "unknown";
    const commit = await git("rev-parse", "--short=12", "HEAD");
    return await git("status", "--porcelain") === "" ? commit : `${commit}-modified`;
  } catch {
    return "unknown";
  }
}
