/** Asks dpkg or rpm for the packages of a service. */
import { runCommand } from "../process/child.ts";
import type { FileView } from "./file_view.ts";

/** An installed package. */
export interface Package {
  readonly name: string;
  readonly version: string;
  readonly source: string;
  readonly depends: readonly string[];
}

/** Runs a program and returns the lines of its output. */
export type Query = (...command: string[]) => Promise<string[]>;

/** The questions that both package managers answer. They leave out whatever they do not know. */
export interface PackageManager {
  owners(path: string): Promise<string[]>;
  /** All packages that contain a directory. */
  sharers(folder: string): Promise<string[]>;
  describe(names: readonly string[]): Promise<Package[]>;
  paths(names: readonly string[]): Promise<string[]>;
}

/** Packages whose files concern the whole machine, and not the service that uses their tools. */
const BASE = /^(systemd.*|udev|coreutils|util-linux.*|mount|dpkg|procps.*|kmod|iproute2?|bascule)$/;
const RPM_DATABASES = ["/var/lib/rpm", "/usr/lib/sysimage/rpm"]
  .flatMap((folder) => ["rpmdb.sqlite", "Packages", "Packages.db"].map((it) => `${folder}/${it}`));

/** Runs programs until the signal is aborted. An unknown package, file or account is no failure. */
export function queryWith(signal: AbortSignal): Query {
  return async (...command) => {
    const lines: string[] = [];
    const { code, text } = await runCommand({
      command,
      environment: { LC_ALL: "C" },
      longestLine: 65_536,
      awaitsOutput: true,
      onLine: (line, from) => void (from === "stdout" && lines.push(line)),
    }, signal);
    // rpm exits with the number of unknown arguments, and reports its own failures as errors.
    const isAnswer = command[0] === "rpm"
      ? !text.includes("error: ")
      : command[0] === "dpkg-query" && code === 1 || command[0] === "getent" && code === 2;
    if (code !== 0 && !isAnswer) throw new Error(text);
    return lines;
  };
}

/** The package manager that has a database on this machine, if any. */
export async function findManager(view: FileView, query: Query): Promise<PackageManager | null> {
  if ((await view.resolve("/var/lib/dpkg/status")).info?.size) return dpkg(query);
  for (const path of RPM_DATABASES) if ((await view.resolve(path)).info) return rpm(query);
  return null;
}

/** Adds the dependencies that are built from the same source, such as nginx-common for nginx. */
export async function withParts(
  manager: PackageManager,
  names: readonly string[],
): Promise<Package[]> {
  const describe = (all: readonly string[]) => all.length > 0 ? manager.describe(all) : [];
  const own = await describe([...new Set(names)].filter((name) => !BASE.test(name)));
  const needed = new Set(own.flatMap(({ depends }) => depends)).difference(new Set(names));
  const parts = await describe([...needed].filter((name) => /^\w[\w.+-]*$/.test(name)));
  return [...own, ...parts.filter((part) => own.some(({ source }) => source === part.source))];
}

function dpkg(query: Query): PackageManager {
  // The version of the source is the same on all architectures, even after a rebuild on one.
  const format = "${Package}\\t${source:Version}\\t${source:Package}\\t${Depends}\\t" +
    "${db:Status-Status}\\n";
  return {
    async owners(path) {
      // With a merged /usr, the database may have either spelling.
      const names = [path, path.replace(/^\/usr(?=\/(s?bin|lib)\/)/, "")];
      const lines = await query("dpkg-query", "-S", ...names.map(withoutWildcards));
      return lines.flatMap((line) => /^([\w.+-]+)(?::\w+)?(?:, .*)?: \//.exec(line)?.[1] ?? []);
    },
    sharers: async (folder) =>
      (await query("dpkg-query", "-S", withoutWildcards(folder)))
        .flatMap((line) => line.split(": /")[0]!.split(", ")).map((name) => name.split(":")[0]!),
    describe: async (names) =>
      (await query("dpkg-query", "-W", "-f", format, ...names))
        .filter((line) => !/\t(not-installed|config-files)$/.test(line)).flatMap(parsePackage),
    paths: (names) => query("dpkg-query", "-L", ...names),
  };
}

/** The package manager of RHEL and SUSE. */
export function rpm(query: Query): PackageManager {
  const format = "%{NAME}\\t%{EVR}\\t%{SOURCERPM}\\t[%{REQUIRENAME},]\\n";
  const describe = async (...args: string[]) =>
    (await query("rpm", "-q", "--qf", format, ...args)).flatMap(parsePackage);
  const owners = async (path: string) => (await describe("-f", path)).map(({ name }) => name);
  return {
    owners,
    sharers: owners,
    describe: (names) => describe(...names),
    paths: (names) => query("rpm", "-ql", ...names),
  };
}

function withoutWildcards(path: string): string {
  return path.replace(/[*?[\\]/g, "\\$&");
}

function parsePackage(line: string): Package[] {
  const [name, version, source, needed = ""] = line.split("\t");
  const depends = needed.split(/[,|]/).map((each) => each.trim().split(/[ :(]/)[0]!);
  return name && version && source ? [{ name, version, source, depends }] : [];
}
