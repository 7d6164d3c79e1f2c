/** The questions to dpkg and rpm that concern many packages or files at once. */
import { createHash } from "node:crypto";
import { readTextOrEmpty } from "../../../../os/best_effort.ts";
import { FileView } from "../../../../resource/comparison/file_view.ts";
import {
  findManager,
  type Package,
  type PackageManager,
  type Query,
} from "../../../../resource/comparison/packages.ts";

/** The algorithms by the length of their digests. rpm records the one that built the package. */
const ALGORITHMS = new Map([[32, "md5"], [40, "sha1"], [64, "sha256"], [128, "sha512"]]);

const BATCH = 2000;

/** The package manager of this machine, with further questions. */
export interface PackageDatabase extends PackageManager {
  readonly format: "deb" | "rpm";
  /** The completely installed packages, with the versions by which they are requested. */
  installed(): Promise<Package[]>;
  /** The package of each of these paths that belongs to exactly one. */
  ownersOf(paths: readonly string[]): Promise<Map<string, string>>;
  /** Those of these regular files that have the content that their package has delivered. */
  unchanged(paths: readonly string[]): Promise<string[]>;
  /** The text of the scripts that run after a package has been unpacked. */
  scriptsOf(name: string): Promise<string>;
}

/** Null if the machine has neither dpkg nor rpm. */
export async function openDatabase(query: Query): Promise<PackageDatabase | null> {
  const view = new FileView([]);
  const manager = await findManager(view, query);
  if (manager === null) return null;
  const isDebian = (await view.resolve("/var/lib/dpkg/status")).info?.size;
  return isDebian ? dpkgDatabase(manager, query) : rpmDatabase(manager, query);
}

function dpkgDatabase(manager: PackageManager, query: Query): PackageDatabase {
  // With a merged /usr, the database may have either spelling.
  const short = (path: string) => path.replace(/^\/usr(?=\/(s?bin|lib\w*)\/)/, "");
  return {
    ...manager,
    format: "deb",
    async installed() {
      const format = "${db:Status-Status}\\t${Package}\\t${Version}\\n";
      const rows = (await query("dpkg-query", "-W", "-f", format)).map((it) => it.split("\t"));
      const versions = new Map(
        rows.filter(([state]) => /^(installed|triggers-)/.test(state!)).map((
          it,
        ) => [it[1]!, it[2]!]),
      );
      return (await manager.describe([])).filter(({ name }) => versions.has(name))
        .map((each) => ({ ...each, version: versions.get(each.name)! }));
    },
    async ownersOf(paths) {
      const names = new Set(paths.map(short).flatMap((path) => [path, `/usr${path}`]));
      const patterns = [...names].map((path) => path.replace(/[*?[\\]/g, "\\$&"));
      const pairs: [string, string][] = [];
      for (const line of await inBatches(patterns, (some) => query("dpkg-query", "-S", ...some))) {
        const [, all = "", path = ""] = /^((?:[\w.+:-]+, )*[\w.+:-]+): (\/.*)/.exec(line) ?? [];
        for (const name of all.split(", ")) pairs.push([short(path), name.split(":")[0]!]);
      }
      const owners = soleOwners(pairs);
      const owned = paths.filter((path) => owners.has(short(path)));
      return new Map(owned.map((path) => [path, owners.get(short(path))!]));
    },
    // dpkg-query fails if the package has no script.
    scriptsOf: (name) =>
      query("dpkg-query", "--control-show", name, "postinst").then((it) => it.join("\n"), () => ""),
    async unchanged(paths) {
      const conffiles = (await query("dpkg-query", "-W", "-f", "${Conffiles}\\n"))
        .map((line) => line.replace(/^ ?(\/.*) ([0-9a-f]{32})( \S+)*$/, "$2 $1"));
      // Samba and Dovecot install their files through ucf(1).
      return matching(paths, [
        ...conffiles,
        ...readTextOrEmpty("/var/lib/ucf/hashfile").split("\n"),
      ]);
    },
  };
}

function rpmDatabase(manager: PackageManager, query: Query): PackageDatabase {
  const files = async (tag: string, paths: readonly string[]) =>
    await inBatches(
      paths,
      (some) => query("rpm", "-q", "--qf", `[%{${tag}} %{FILENAMES}\\n]`, "-f", ...some),
    );
  return {
    ...manager,
    format: "rpm",
    installed: () => manager.describe(["-a"]),
    async ownersOf(paths) {
      const wanted = new Set(paths);
      // With the list of its files for each path, the output would have millions of lines.
      const names = await inBatches(
        paths,
        (some) => query("rpm", "-q", "--qf", "%{NAME}\\n", "-f", ...some),
      );
      const packages = [...new Set(names.filter((name) => !name.includes(" ")))];
      const lines = await inBatches(
        packages,
        (some) => query("rpm", "-q", "--qf", "[%{=NAME} %{FILENAMES}\\n]", ...some),
      );
      const pairs = lines.map((line) => line.split(/ (.*)/));
      return soleOwners(
        pairs.filter(([, path]) => wanted.has(path!)).map(([name, path]) => [path!, name!]),
      );
    },
    unchanged: async (paths) => matching(paths, await files("FILEDIGESTS", paths)),
    scriptsOf: async (name) => (await query("rpm", "-q", "--scripts", name)).join("\n"),
  };
}

/** A command line has a limited length. */
async function inBatches(
  all: readonly string[],
  ask: (some: readonly string[]) => Promise<string[]>,
): Promise<string[]> {
  const answers: string[][] = [];
  for (let at = 0; at < all.length; at += BATCH) answers.push(await ask(all.slice(at, at + BATCH)));
  return answers.flat();
}

/** Each pair has a path and one of its packages. */
function soleOwners(pairs: readonly (readonly [string, string])[]): Map<string, string> {
  return new Map(
    Map.groupBy(pairs, ([path]) => path).values()
      .filter((all) => all.every(([, name]) => name === all[0]![1])).map(([first]) => first!),
  );
}

/** Each of the `lines` has a digest and a path. */
function matching(paths: readonly string[], lines: readonly string[]): string[] {
  const recorded = Map.groupBy(lines.map((line) => line.split(/ +(.*)/)), ([, path]) => path);
  return paths.filter((path) =>
    recorded.get(path)?.some(([digest = ""]) =>
      ALGORITHMS.has(digest.length) &&
      createHash(ALGORITHMS.get(digest.length)!).update(Deno.readFileSync(path)).digest("hex") ===
        digest
    )
  );
}
