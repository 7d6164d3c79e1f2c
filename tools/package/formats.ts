/** The formats in which bascule is distributed, and the files that accompany them. */
import { createHash } from "node:crypto";
import { basename } from "node:path";
import { writeExecutable } from "../compile/executable_file.ts";
import { ROOT } from "../source_tree.ts";
import { INSTALLED_FILES } from "../../src/admin/installed_files.ts";
import { completeCopyright, type Release } from "./content.ts";
import { writePackage } from "./debian.ts";
import { writeImage } from "./image.ts";
import { outputOf } from "../programs.ts";
import { writeRpm } from "./rpm.ts";

interface Format {
  /** Whether its executable carries a C library. A package depends on the system's instead. */
  readonly bundled: boolean;
  readonly write: (release: Release, folder: string) => Promise<string>;
  /** Returns the linter's output, and rejects if that has an error or a warning. */
  readonly lint?: (path: string) => Promise<string>;
}

const LINTIAN = ["lintian", "--no-cfg", "--allow-root", "-I", "--fail-on", "error,warning"];
const RPMLINT = ["rpmlint", "--strict", "--config", `${ROOT}/tools/package/rpm/rpmlint.toml`];

export const FORMAT_NAMES = ["executable", "deb", "rpm", "image"] as const;

export const FORMATS: Readonly<Record<typeof FORMAT_NAMES[number], Format>> = {
  executable: {
    bundled: true,
    async write({ version, architecture, executable }, folder) {
      const path = `${folder}/bascule_${version}_${architecture}`;
      await writeExecutable(path, [executable]);
      return path;
    },
  },
  deb: {
    bundled: false,
    write: writePackage,
    lint: (path) => outputOf([...LINTIAN, path], "lintian"),
  },
  rpm: { bundled: false, write: writeRpm, lint: (path) => outputOf([...RPMLINT, path], "rpmlint") },
  image: { bundled: true, write: writeImage },
};

/** Writes the service files and licences for the standalone executable, and returns their paths. */
export async function writeServiceFiles(folder: string): Promise<string[]> {
  const names = [...INSTALLED_FILES.map(({ name }) => name), "bascule.openrc"];
  for (const name of names) await Deno.copyFile(`${ROOT}/config/${name}`, `${folder}/${name}`);
  await Deno.writeTextFile(`${folder}/COPYRIGHT`, completeCopyright());
  return [...names, "COPYRIGHT"].map((name) => `${folder}/${name}`);
}

/** Writes the file that `sha256sum --check` reads, and returns its path. */
export async function writeChecksums(paths: readonly string[], folder: string): Promise<string> {
  const lines = paths.toSorted().map((path) =>
    `${createHash("sha256").update(Deno.readFileSync(path)).digest("hex")}  ${basename(path)}\n`
  );
  await Deno.writeTextFile(`${folder}/SHA256SUMS`, lines.join(""));
  return `${folder}/SHA256SUMS`;
}
