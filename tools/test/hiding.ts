/**
 * Makes a Debian machine look like a minimal installation to a test process, so that a test fails if
 * it runs a program that it has not declared. The programs are hidden by read-only overlay mounts in
 * the mount namespace of that process. The machine's own files are not changed.
 *
 * @module
 */
import { execFileSync } from "node:child_process";
import { existsSync } from "node:fs";
import { dirname } from "node:path";

const SEARCH_PATH = ["/usr/sbin", "/usr/bin"];
/** The folders whose entries are hidden. Tests find the programs of the later ones by their paths. */
const FOLDERS = [
  ...SEARCH_PATH,
  "/usr/lib/ocf",
  "/usr/lib/postgresql",
  "/usr/lib/nut",
  "/etc/ha.d",
];
/** The README requires these programs, wherever they are installed. */
const NODE_PROGRAMS = ["node", "npm", "npx"];
const PACKAGE_FORMAT =
  "${db:Status-Status}\t${binary:Package}\t${Priority} ${Essential}\t${Provides}\t${Pre-Depends},${Depends}\n";

const output = (program: string, ...args: string[]) =>
  execFileSync(program, args, { encoding: "utf8", maxBuffer: Infinity });

/**
 * The packages of a minimal system on which `wanted` has been installed, including all dependencies.
 *
 * @param listing the output of dpkg-query in {@linkcode PACKAGE_FORMAT}
 */
export function minimalSystem(listing: string, wanted: readonly string[]): string[] {
  const nameOf = (relation: string) => relation.trim().split(/[ :]/)[0]!;
  const installed = listing.split("\n").map((line) => line.split("\t"))
    .filter(([status]) => status === "installed")
    .map(([, id = "", rank = "", provides = "", depends = ""]) => (
      { id, name: nameOf(id), rank, provides: provides.split(",").map(nameOf), depends }
    ));
  const find = (wanted: string) =>
    installed.find(({ name }) => name === wanted) ??
      installed.find(({ provides }) => provides.includes(wanted));
  // A package such as postgresql-15 has its version in its name.
  const system = new Set(
    installed.filter(({ name, rank }) =>
      /required|yes/.test(rank) || wanted.includes(name) ||
      wanted.includes(name.replace(/-\d+$/, ""))
    ),
  );
  for (const { depends } of system) {
    for (const relation of depends.split(",").filter((each) => each !== "")) {
      const choices = relation.split("|").flatMap((each) => find(nameOf(each)) ?? []);
      if (choices[0] && !choices.some((each) => system.has(each))) system.add(choices[0]);
    }
  }
  return [...system].map(({ id }) => id);
}

/** The overlays of one run. They require root, and are removed on disposal. */
export class HiddenPrograms implements Disposable {
  readonly #listing = output("dpkg-query", "--show", `--showformat=${PACKAGE_FORMAT}`);
  /**
   * The overlays are kept in /dev/shm. In a container, /tmp may be an overlay itself, on which no
   * whiteout can be created.
   */
  readonly #directory = Deno.makeTempDirSync({ dir: "/dev/shm", prefix: "bascule-hidden-" });
  readonly #folders = FOLDERS.filter((folder) => existsSync(folder));
  readonly #runtimes: string[] = [];

  constructor() {
    // Make the directory readable for everyone, because some tests run programs as another user.
    Deno.chmodSync(this.#directory, 0o755);
    output("mknod", `${this.#directory}/whiteout`, "c", "0", "0");
    Deno.mkdirSync(`${this.#directory}/bin`);
    this.#keep("deno", Deno.execPath());
    const folders = Deno.env.get("PATH")?.split(":") ?? [];
    for (const name of NODE_PROGRAMS) {
      const path = folders.map((folder) => `${folder}/${name}`).find((each) => existsSync(each));
      if (path !== undefined) this.#keep(name, Deno.realPathSync(path));
    }
  }

  /** The prefix for a command that sees only a minimal system and the programs of these packages. */
  wrapper(packages: readonly string[]): string[] {
    const layer = `${this.#directory}/layer/${packages.join("/")}/root`;
    if (!existsSync(layer)) this.#createLayer(layer, packages);
    const mounts = this.#folders.map((folder) =>
      `mount -t overlay -o "ro,lowerdir=$0${folder}:${folder}" overlay ${folder}`
    );
    const path = [`${this.#directory}/bin`, ...SEARCH_PATH].join(":");
    const script = [...mounts, `export PATH=${path}`, 'exec "$@"'].join("\n");
    return ["unshare", "--mount", "--propagation", "private", "sh", "-ec", script, layer];
  }

  /** Removes the overlays. */
  [Symbol.dispose](): void {
    Deno.removeSync(this.#directory, { recursive: true });
  }

  #keep(name: string, path: string): void {
    this.#runtimes.push(path);
    Deno.symlinkSync(path, `${this.#directory}/bin/${name}`);
  }

  #createLayer(layer: string, packages: readonly string[]): void {
    // Links are resolved because alternatives such as awk and cc belong to no package.
    const resolved = (path: string) => existsSync(path) ? Deno.realPathSync(path) : path;
    const files = output("dpkg-query", "--listfiles", ...minimalSystem(this.#listing, packages))
      .split("\n").map((path) => path.replace(/^\/(s?bin|lib)\//, "/usr$&"))
      .filter((path) => this.#folders.includes(dirname(path)));
    const visible = new Set([...this.#runtimes, ...files.map(resolved)]);
    for (const folder of this.#folders) {
      Deno.mkdirSync(layer + folder, { recursive: true });
      for (const { name } of Deno.readDirSync(folder)) {
        if (visible.has(resolved(`${folder}/${name}`))) continue;
        Deno.linkSync(`${this.#directory}/whiteout`, `${layer}${folder}/${name}`);
      }
    }
  }
}
