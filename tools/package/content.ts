/** The files and texts that the packages have in common. */
import { INSTALLED_FILES } from "../../src/admin/installed_files.ts";
import { Buffer } from "node:buffer";
import { dirname, join } from "node:path";
import { gzipSync } from "node:zlib";
import { bash, fish, zsh } from "@optique/core/completion";
import type { Architecture } from "../compile/build.ts";
import { filesUnder, ROOT, textOf } from "../source_tree.ts";
import { CONFIGURATION_REFERENCE, configurationPage } from "./configuration_page.ts";
import { manualPage } from "./manual_page.ts";
import { outputOf } from "../programs.ts";

/** The inputs of a package build. Identical inputs produce an identical package. */
export interface Release {
  readonly version: string;
  readonly date: Date;
  readonly maintainer?: string | undefined;
  readonly architecture: Architecture;
  readonly executable: Uint8Array;
}

/** The contents of files, by relative path. */
export type Files = Readonly<Record<string, string | Uint8Array>>;

/** The placeholder in a package that is built for local use. A release must name its maintainer. */
export const MAINTAINER = "Local build <bascule@example.org>";
export const EXECUTABLE = "usr/bin/bascule";
export const DOC = "usr/share/doc/bascule";
/** The installed files that an administrator may edit, by their paths relative to the root. */
export const SETTINGS = INSTALLED_FILES.flatMap(({ path }) => path?.slice(1) ?? []);
export const DESCRIPTION = `\
bascule keeps services available when a server fails. It provides automatic
failover of services, virtual IP addresses and file systems, synchronously
replicated block devices, and protection against split brain through a
witness or fencing (STONITH).

It does the work of Heartbeat or Pacemaker, DRBD and keepalived in one
program, with one configuration file.`;

/** The files of every package. None may be in /etc/bascule, because a purge would delete it. */
export function commonFiles(
  { version, date, executable }: Release,
  folders: { readonly units: string; readonly zsh: string },
): Files {
  return {
    [EXECUTABLE]: executable,
    ...Object.fromEntries(
      INSTALLED_FILES.map(({ name, path }) =>
        path === undefined
          ? [`${folders.units}/${name}`, packagedUnit(name)]
          : [path.slice(1), textOf(`config/${name}`)]
      ),
    ),
    "usr/share/bash-completion/completions/bascule": bash.generateScript("bascule", [
      "completions",
      "bash",
    ]),
    [`${folders.zsh}/_bascule`]: zsh.generateScript("bascule", [
      "completions",
      "zsh",
    ]),
    "usr/share/fish/vendor_completions.d/bascule.fish": fish.generateScript("bascule", [
      "completions",
      "fish",
    ]),
    "usr/share/man/man5/bascule.toml.5.gz": packed(
      configurationPage(textOf(CONFIGURATION_REFERENCE), version, date),
    ),
    "usr/share/man/man8/bascule.8.gz": packed(manualPage(version, date)),
    ...Object.fromEntries(
      Object.entries(manualFiles()).map(([path, content]) => [`${DOC}/${path}`, content]),
    ),
  };
}

/** The manual for administrators. It keeps the repository's layout, so that relative links work. */
export function manualFiles(): Files {
  const paths = [
    "README.md",
    "CHANGELOG.md",
    "SECURITY.md",
    ...filesUnder("config").filter((path) => !/\.(service|openrc)$|needrestart/.test(path)),
    ...filesUnder("docs").filter((path) => !path.startsWith("docs/internals/")),
  ];
  const contentOf = (path: string) =>
    path.endsWith(".md") ? packagedPage(path, paths) : Deno.readFileSync(`${ROOT}/${path}`);
  return Object.fromEntries(paths.map((path) => [path, contentOf(path)]));
}

/** A link to a file that is not packaged is replaced by its text and the name of that file. */
function packagedPage(page: string, packaged: readonly string[]): string {
  const relativeLink = /\[([^[\]]*)\]\(([^):#]+)(?:#[^)]*)?\)/g;
  return textOf(page).replace(relativeLink, (link, text: string, to: string) => {
    const target = join(dirname(page), to);
    return packaged.includes(target) ? link : `${text} (\`${target}\` in the source code)`;
  });
}

const UNIT_HEAD = `\
# On a witness, "bascule confine" adds a drop-in that runs the agent without privileges. The package
# runs that command if systemd is running. A copy of the drop-in is in /${DOC}/config.
[Unit]
Documentation=man:bascule(8) man:bascule.toml(5)
`;

/** The leading comment is replaced, because it describes manual installation. */
function packagedUnit(unit: string): string {
  return textOf(`config/${unit}`)
    .replace(/^(#.*\n)*\[Unit\]\n/, UNIT_HEAD)
    .replaceAll("/usr/local/bin/bascule", `/${EXECUTABLE}`);
}

/** The licences of bascule and of the software in its executable, as Debian refers to them. */
export function copyright(): string {
  return `${textOf("LICENSE")}\n${textOf("tools/package/debian/bundled.txt")}`;
}

/** The same for other systems, with the text of each licence that only Debian has in a file. */
export function completeCopyright(): string {
  const path = "/usr/share/common-licenses/Apache-2.0";
  return copyright().replace(path, "the Apache License below") + Deno.readTextFileSync(path);
}

export function packed(text: string): Uint8Array {
  return gzipSync(text, { level: 9 });
}

/** The time of a release as SOURCE_DATE_EPOCH specifies it. */
export function epochOf({ date }: Release): string {
  return String(Math.floor(date.getTime() / 1000));
}

/** The input of a packaging tool. */
interface Tree {
  readonly files: Files;
  /** The paths of the files that are executable. */
  readonly programs: readonly string[];
  readonly emptyFolders: readonly string[];
}

/**
 * Writes a tree into a temporary folder, from which `build` creates the file `draft`. That file then
 * replaces `output` atomically.
 */
export async function buildFrom(
  { files, programs, emptyFolders }: Tree,
  output: string,
  build: (folder: string, draft: string) => Promise<unknown>,
): Promise<string> {
  const draft = `${output}.${Deno.pid}.tmp`;
  const folder = await Deno.makeTempDir({ prefix: "bascule-package-" });
  try {
    for (const [path, data] of Object.entries(files)) {
      await Deno.mkdir(dirname(`${folder}/${path}`), { recursive: true });
      const mode = programs.includes(path) ? 0o700 : 0o600;
      await Deno.writeFile(`${folder}/${path}`, Buffer.from(data), { mode });
    }
    for (const path of emptyFolders) await Deno.mkdir(`${folder}/${path}`, { recursive: true });
    // Make the modes independent of the umask.
    await outputOf(["chmod", "-R", "u=rwX,go=rX", folder], "coreutils");
    await build(folder, draft);
    await Deno.rename(draft, output);
    return output;
  } finally {
    await Deno.remove(draft).catch(() => {});
    // Podman makes the root of a layer read-only.
    await outputOf(["chmod", "-R", "u+w", folder], "coreutils");
    await Deno.remove(folder, { recursive: true });
  }
}
