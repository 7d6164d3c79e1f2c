/** The contents of the Debian package, and how it is built: deb(5), deb-control(5). */
import { createHash } from "node:crypto";
import { textOf } from "../source_tree.ts";
import {
  buildFrom,
  commonFiles,
  copyright,
  DESCRIPTION,
  DOC,
  epochOf,
  EXECUTABLE,
  type Files,
  MAINTAINER,
  packed,
  type Release,
  SETTINGS,
} from "./content.ts";
import { outputOf } from "../programs.ts";

const SCRIPTS = ["preinst", "postinst", "prerm", "postrm"];

/** Writes the package atomically into a folder, and returns its path. */
export function writePackage(
  release: Release,
  folder: string,
  compressor: "xz" | "none" = "xz",
): Promise<string> {
  const output = `${folder}/bascule_${release.version}_${release.architecture}.deb`;
  const content = contentOf(release);
  const tree = {
    files: { ...content, ...controlOf(release, content) },
    programs: [EXECUTABLE, ...SCRIPTS.map((name) => `DEBIAN/${name}`)],
    emptyFolders: ["etc/bascule"],
  };
  const command = ["dpkg-deb", "--root-owner-group", `-Z${compressor}`, "-z2", "-b"];
  const env = { SOURCE_DATE_EPOCH: epochOf(release) };
  return buildFrom(tree, output, (from, to) => outputOf([...command, from, to], "dpkg", { env }));
}

function contentOf(release: Release): Files {
  const { version, date, maintainer = MAINTAINER } = release;
  return {
    ...commonFiles(release, {
      units: "lib/systemd/system",
      zsh: "usr/share/zsh/vendor-completions",
    }),
    "usr/share/lintian/overrides/bascule": textOf("tools/package/debian/lintian-overrides"),
    [`${DOC}/copyright`]: copyright(),
    [`${DOC}/changelog.gz`]: packed(
      `bascule (${version}) unstable; urgency=medium\n\n  * See CHANGELOG.md for the changes.\n\n` +
        ` -- ${maintainer}  ${date.toUTCString().replace("GMT", "+0000")}\n`,
    ),
  };
}

function controlOf(
  { version, architecture, maintainer = MAINTAINER }: Release,
  content: Files,
): Files {
  const files = Object.entries(content);
  const kibibytes = files.reduce((sum, [, data]) => sum + Math.ceil(data.length / 1024), 0);
  return {
    "DEBIAN/control": `Package: bascule
Version: ${version}
Architecture: ${architecture}
Maintainer: ${maintainer}
Installed-Size: ${kibibytes}
Depends: libc6 (>= 2.27), libgcc-s1 | libgcc1, libssl3 | libssl1.1, procps
Recommends: kmod, openssh-client
Suggests: gnutls-bin, openssh-server, resource-agents
Section: admin
Priority: optional
Description: high availability for two or three Linux machines
${DESCRIPTION.replace(/^$/gm, ".").replace(/^/gm, " ")}
`,
    "DEBIAN/conffiles": SETTINGS.map((path) => `/${path}\n`).join(""),
    "DEBIAN/md5sums": files.filter(([path]) => !SETTINGS.includes(path))
      .map(([path, data]) => `${createHash("md5").update(data).digest("hex")}  ${path}\n`).join(""),
    ...Object.fromEntries(SCRIPTS.map((name) => [`DEBIAN/${name}`, scriptOf(name)])),
  };
}

function scriptOf(name: string): string {
  return textOf(`tools/package/debian/${name}.sh`)
    .replace("@REFUSE_OLD_AGENTS@", () => textOf("tools/package/refuse_old_agents.sh"));
}
