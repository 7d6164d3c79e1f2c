/** Builds the RPM package with rpmbuild(8), from tools/package/rpm/bascule.spec. */
import { textOf } from "../source_tree.ts";
import {
  buildFrom,
  commonFiles,
  completeCopyright,
  DESCRIPTION,
  epochOf,
  EXECUTABLE,
  MAINTAINER,
  type Release,
} from "./content.ts";
import { outputOf } from "../programs.ts";

const MACHINES = { amd64: "x86_64", arm64: "aarch64" } as const;

/** Writes the package atomically into a folder, and returns its path. */
export function writeRpm(
  release: Release,
  folder: string,
  compressor: "xz" | "none" = "xz",
): Promise<string> {
  const machine = MACHINES[release.architecture];
  const name = `bascule-${release.version}-1.${machine}.rpm`;
  const files = {
    ...commonFiles(release, {
      units: "usr/lib/systemd/system",
      zsh: "usr/share/zsh/site-functions",
    }),
    "usr/share/licenses/bascule/LICENSE": completeCopyright(),
    "bascule.spec": specOf(release),
  };
  const tree = { files, programs: [EXECUTABLE], emptyFolders: ["etc/bascule"] };
  return buildFrom(tree, `${folder}/${name}`, async (cwd, draft) => {
    const payload = `_binary_payload ${compressor === "xz" ? "w2.xzdio" : "w0.gzdio"}`;
    const macros = [payload, `_topdir ${cwd}`, `_dbpath ${cwd}/db`].flatMap((
      it,
    ) => ["--define", it]);
    const command = ["rpmbuild", "-bb", "--target", `${machine}-linux`, ...macros, "bascule.spec"];
    await outputOf(command, "rpm", { cwd, env: { SOURCE_DATE_EPOCH: epochOf(release) } });
    await Deno.copyFile(`${cwd}/RPMS/${machine}/${name}`, draft);
  });
}

function specOf({ version, date, maintainer = MAINTAINER }: Release): string {
  const [weekday, day, month, year] = date.toUTCString().split(/,? /);
  const refusal = textOf("tools/package/refuse_old_agents.sh").replaceAll("%", "%%");
  return textOf("tools/package/rpm/bascule.spec")
    .replace("@REFUSE_OLD_AGENTS@", () => refusal)
    .replaceAll("@VERSION@", version)
    .replaceAll("@MAINTAINER@", () => maintainer.replaceAll("%", "%%"))
    .replace("@DESCRIPTION@", DESCRIPTION)
    .replace("@DATE@", `${weekday} ${month} ${day} ${year}`);
}
