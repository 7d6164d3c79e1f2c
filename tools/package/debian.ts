/** The contents of the Debian package, and how it is built: deb(5), deb-control(5). */
import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import { dirname } from "node:path";
import { gzipSync } from "node:zlib";
import { bash, fish, zsh } from "@optique/core/completion";
import { filesUnder, ROOT, textOf } from "../source_tree.ts";
import { CONFIGURATION_REFERENCE, configurationPage } from "./configuration_page.ts";
import type { Architecture } from "./executable.ts";
import { manualPage } from "./manual_page.ts";
import { outputOf } from "./programs.ts";

/** The inputs of a package build. Identical inputs produce an identical package. */
export interface Release {
  readonly version: string;
  readonly date: Date;
  readonly architecture: Architecture;
  readonly executable: Uint8Array;
}

type Files = Readonly<Record<string, string | Uint8Array>>;

const MAINTAINER = "the bascule authors <bascule@example.org>";
const EXECUTABLE = "usr/bin/bascule";
const DOC = "usr/share/doc/bascule";
const NEEDRESTART = "etc/needrestart/conf.d/bascule.conf";
const SCRIPTS = ["postinst", "prerm", "postrm"];

/** Writes the package atomically into a folder, and returns its path. */
export async function writePackage(
  release: Release,
  folder: string,
  compressor: "xz" | "none" = "xz",
): Promise<string> {
  const output = `${folder}/bascule_${release.version}_${release.architecture}.deb`;
  const draft = `${output}.${Deno.pid}.tmp`;
  const tree = await Deno.makeTempDir({ prefix: "bascule-package-" });
  try {
    const content = contentOf(release);
    const programs = [EXECUTABLE, ...SCRIPTS.map((name) => `DEBIAN/${name}`)];
    for (const [path, data] of Object.entries({ ...content, ...controlOf(release, content) })) {
      await Deno.mkdir(dirname(`${tree}/${path}`), { recursive: true });
      const mode = programs.includes(path) ? 0o700 : 0o600;
      await Deno.writeFile(`${tree}/${path}`, Buffer.from(data), { mode });
    }
    await Deno.mkdir(`${tree}/etc/bascule`);
    // Make the modes independent of the umask.
    await outputOf(["chmod", "-R", "u=rwX,go=rX", tree], "coreutils");
    await outputOf(
      ["dpkg-deb", "--root-owner-group", `-Z${compressor}`, "-z2", "-b", tree, draft],
      "dpkg",
      {
        env: { SOURCE_DATE_EPOCH: String(Math.floor(release.date.getTime() / 1000)) },
      },
    );
    await Deno.rename(draft, output);
    return output;
  } finally {
    await Deno.remove(draft).catch(() => {});
    await Deno.remove(tree, { recursive: true });
  }
}

/** The package's files. None may be in /etc/bascule, because a purge would delete it. */
function contentOf({ version, date, executable }: Release): Files {
  const packed = (text: string) => gzipSync(text, { level: 9 });
  // Keep the repository's layout, so that relative links between the pages work.
  const samples = filesUnder("config").filter((path) => !path.endsWith(".service"));
  const pages = ["README.md", ...samples, ...filesUnder("docs")];
  return {
    [EXECUTABLE]: executable,
    [NEEDRESTART]: textOf("tools/package/debian/needrestart.conf"),
    // Remove the unit's leading comment, which describes manual installation.
    "lib/systemd/system/bascule.service": textOf("config/bascule.service")
      .replace(/^(#.*\n)*\[Unit\]\n/, "[Unit]\nDocumentation=man:bascule(8) man:bascule.toml(5)\n")
      .replaceAll("/usr/local/bin/bascule", `/${EXECUTABLE}`),
    "usr/share/bash-completion/completions/bascule": bash.generateScript("bascule", [
      "completions",
      "bash",
    ]),
    "usr/share/zsh/vendor-completions/_bascule": zsh.generateScript("bascule", [
      "completions",
      "zsh",
    ]),
    "usr/share/fish/vendor_completions.d/bascule.fish": fish.generateScript("bascule", [
      "completions",
      "fish",
    ]),
    "usr/share/lintian/overrides/bascule": textOf("tools/package/debian/lintian-overrides"),
    "usr/share/man/man5/bascule.toml.5.gz": packed(
      configurationPage(textOf(CONFIGURATION_REFERENCE), version, date),
    ),
    "usr/share/man/man8/bascule.8.gz": packed(manualPage(version, date)),
    ...Object.fromEntries(
      pages.map((page) => [`${DOC}/${page}`, Deno.readFileSync(`${ROOT}/${page}`)]),
    ),
    [`${DOC}/copyright`]: `${textOf("LICENSE")}\n${textOf("tools/package/debian/bundled.txt")}`,
    [`${DOC}/changelog.gz`]: packed(
      `bascule (${version}) unstable; urgency=medium\n\n  * See the Git history for the changes.\n\n` +
        ` -- ${MAINTAINER}  ${date.toUTCString().replace("GMT", "+0000")}\n`,
    ),
  };
}

function controlOf({ version, architecture }: Release, content: Files): Files {
  const files = Object.entries(content);
  const kibibytes = files.reduce((sum, [, data]) => sum + Math.ceil(data.length / 1024), 0);
  return {
    "DEBIAN/control": `Package: bascule
Version: ${version}
Architecture: ${architecture}
Maintainer: ${MAINTAINER}
Installed-Size: ${kibibytes}
Depends: libc6 (>= 2.27), libgcc-s1 | libgcc1, procps
Recommends: kmod, libssl3, openssh-client
Suggests: gnutls-bin, openssh-server, resource-agents
Section: admin
Priority: optional
Description: high availability for two or three Linux machines
 bascule keeps services available when a server fails. It provides automatic
 failover of services, virtual IP addresses and file systems, synchronously
 replicated block devices, and protection against split brain through a
 witness or fencing (STONITH).
 .
 It does the work of Heartbeat or Pacemaker, DRBD and keepalived in one
 program, with one configuration file.
`,
    "DEBIAN/conffiles": `/${NEEDRESTART}\n`,
    "DEBIAN/md5sums": files.filter(([path]) => path !== NEEDRESTART)
      .map(([path, data]) => `${createHash("md5").update(data).digest("hex")}  ${path}\n`).join(""),
    ...Object.fromEntries(
      SCRIPTS.map((name) => [`DEBIAN/${name}`, textOf(`tools/package/debian/${name}.sh`)]),
    ),
  };
}
