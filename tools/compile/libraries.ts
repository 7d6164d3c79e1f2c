/**
 * Collects the copy of glibc and libgcc that the executable uses on a host without its own, with
 * their licences and source versions. The files come unchanged from Debian's packages.
 *
 * @module
 */
import { existsSync } from "node:fs";
import { outputOf } from "../programs.ts";
import { type Architecture, compilerFor, NATIVE, TARGETS } from "./architectures.ts";
import { compileNameServices, DENO_LIBRARIES, type Libraries } from "./executable_file.ts";

const PACKAGES = ["libc6", "libgcc-s1"];
const SOURCE_FORMAT = "--showformat=${source:Package} ${source:Version}";

/**
 * Returns the installed libraries, or downloads those of another architecture. The copies that
 * come with a cross-compiler are not used, because they receive no security updates.
 */
export async function librariesFor(architecture: Architecture): Promise<Libraries> {
  if (architecture === NATIVE) {
    const sourceOf = (name: string) =>
      outputOf(["dpkg-query", "--show", SOURCE_FORMAT, `${name}:${NATIVE}`], "dpkg");
    return await readLibraries("", architecture, await Promise.all(PACKAGES.map(sourceOf)));
  }
  const folder = await Deno.makeTempDir({ prefix: "bascule-libraries-" });
  try {
    return await readLibraries(folder, architecture, await download(architecture, folder));
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
}

/** Unpacks the packages in `cwd`, and returns their sources. The host's apt state is not changed. */
async function download(architecture: Architecture, cwd: string): Promise<string[]> {
  await Deno.mkdir(`${cwd}/lists/partial`, { recursive: true });
  const settings = [
    `APT::Architecture=${architecture}`,
    `APT::Architectures=${architecture}`,
    "Acquire::Languages=none",
    `Dir::Cache=${cwd}`,
    `Dir::State::lists=${cwd}/lists`,
    "Dir::State::status=/dev/null",
  ].flatMap((setting) => ["-o", setting]);
  await outputOf(["apt-get", "-qq", ...settings, "update"], "apt");
  await outputOf(["apt-get", "-qq", ...settings, "download", ...PACKAGES], "apt", { cwd });
  const archives = Array.from(Deno.readDirSync(cwd), ({ name }) => name);
  const sources = [];
  for (const archive of archives.filter((name) => name.endsWith(".deb")).sort()) {
    await outputOf(["dpkg-deb", "--extract", archive, "."], "dpkg", { cwd });
    sources.push(await outputOf(["dpkg-deb", "--show", SOURCE_FORMAT, archive], "dpkg", { cwd }));
  }
  return sources;
}

async function readLibraries(
  root: string,
  architecture: Architecture,
  sources: readonly string[],
): Promise<Libraries> {
  // Earlier versions need separate modules to read /etc/hosts and to query DNS.
  if (!(Number(/^glibc 2\.(\d+)/.exec(sources[0]!)?.[1]) >= 34)) {
    throw new Error(`${sources[0]} is older than 2.34. Build on Debian 12 or later`);
  }
  const { triplet, loader } = TARGETS[architecture];
  const read = (name: string) => {
    const path = `${root}/lib/${triplet}/${name}`;
    return Deno.readFileSync(existsSync(path) ? path : `${root}/usr/lib/${triplet}/${name}`);
  };
  const files = new Map<string, Uint8Array>(DENO_LIBRARIES.map((name) => [name, read(name)]));
  files.set("name_services.so", await compileNameServices(await compilerFor(architecture)));
  return { loader: read(loader), files, sources, notice: noticeOf(sources) };
}

/** The licence files are the same for all architectures, so they are read from this machine. */
function noticeOf(sources: readonly string[]): string {
  const system = /^PRETTY_NAME="(.*)"/m.exec(Deno.readTextFileSync("/etc/os-release"))?.[1];
  const texts = PACKAGES.map((name) => `/usr/share/doc/${name}/copyright`)
    .concat(["LGPL-2.1", "GPL-3"].map((name) => `/usr/share/common-licenses/${name}`));
  return `This executable contains unmodified copies of the GNU C Library (LGPL-2.1-or-later)
and of libgcc_s (GPL-3.0-or-later WITH GCC-exception-3.1) from ${system}.
On that system, these commands download their exact sources:

${sources.map((source) => `    apt-get source ${source.replace(" ", "=")}`).join("\n")}

Debian keeps superseded versions at https://snapshot.debian.org/.
The libraries are linked dynamically. To use other versions, install them on the
host and set BASCULE_LIBC=host.
${texts.map((path) => `\n===== ${path} =====\n\n${Deno.readTextFileSync(path)}`).join("")}`;
}
