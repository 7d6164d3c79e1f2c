/** The copy of glibc in the executable, which the launcher uses if the host's cannot run Deno. */

/** What tools/compile/executable_file.ts records about the libraries. */
export interface BundledLibraries {
  /** The source packages and their versions. The first is glibc. */
  readonly sources: readonly string[];
  /** Reads the licences from the executable. */
  notice(): string;
}

/** The libraries that this executable contains, whether or not they are in use. */
export const BUNDLED = (globalThis as { bundledLibraries?: BundledLibraries }).bundledLibraries;

/** Whether this process runs on the bundled glibc. */
export function usesBundledLibc(): boolean {
  return BUNDLED !== undefined &&
    Deno.readTextFileSync("/proc/self/maps").includes(" /memfd:libc.so.6 ");
}
