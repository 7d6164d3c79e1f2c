/**
 * Locates `denort`, the runtime of `deno compile`, without network access. Deno would otherwise
 * download it from a site that many machines cannot reach, and would wait a long time before it
 * fails.
 *
 * @module
 */

/** The properties of a Deno installation that determine where denort can be found. */
export interface DenoInstallation {
  /** Value of DENORT_BIN: the runtime's path as the user set it. */
  readonly denortBin: string | undefined;
  /** Deno's cache folder. */
  readonly denoDir: string;
  /** Version of deno, as `2.9.6`. */
  readonly version: string;
  /** Target triple, as `x86_64-unknown-linux-gnu`. */
  readonly target: string;
}

/** Describes the Deno installation that runs this process. */
export async function currentInstallation(): Promise<DenoInstallation> {
  const { stdout } = await new Deno.Command(Deno.execPath(), {
    args: ["info", "--json"],
    stdin: "null",
    stderr: "null",
  }).output();
  const info: { denoDir: string } = JSON.parse(new TextDecoder().decode(stdout));
  return {
    denortBin: Deno.env.get("DENORT_BIN"),
    denoDir: info.denoDir,
    version: Deno.version.deno,
    target: Deno.build.target,
  };
}

/**
 * Returns the path of an installed denort, or undefined.
 *
 * @throws if DENORT_BIN is set but is not a file, because an explicit setting must not be ignored
 */
export function findDenort(at: DenoInstallation): string | undefined {
  if (at.denortBin !== undefined && at.denortBin !== "") {
    if (!isFile(at.denortBin)) {
      throw new Error(`DENORT_BIN is ${at.denortBin}, which is not a file; correct or unset it`);
    }
    return at.denortBin;
  }
  const cached = `${at.denoDir}/dl/release/v${at.version}/denort-${at.target}.zip`;
  return isFile(cached) ? cached : undefined;
}

function isFile(path: string): boolean {
  try {
    return Deno.statSync(path).isFile;
  } catch (error) {
    if (error instanceof Deno.errors.NotFound || error instanceof Deno.errors.NotADirectory) {
      return false;
    }
    throw error;
  }
}
