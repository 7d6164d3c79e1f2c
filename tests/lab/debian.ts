/**
 * The Debian releases that guests can run, and an apt for each that is independent of the release
 * and the architecture of the host.
 *
 * @module
 */
import { must } from "../e2e/network.ts";
import type { Architecture } from "../../tools/compile/build.ts";

/** A release of Debian. */
export interface Debian {
  readonly codename: string;
  /** The major version of its PostgreSQL, which is part of paths and unit names. */
  readonly postgresql: number;
}

/** The Debian releases that guests can run, by version number. */
export const DEBIAN = {
  12: { codename: "bookworm", postgresql: 15 },
  13: { codename: "trixie", postgresql: 17 },
} as const satisfies Record<string, Debian>;

/** The operating system of a guest. */
export interface System {
  readonly debian: Debian;
  readonly architecture: Architecture;
  /** Debian's name for the kernel's configuration, such as `arm64-16k`. */
  readonly flavour: string;
}

/** Package lists older than this are downloaded again, in milliseconds. */
const FRESH = 86_400_000;
const KEYRING = "/usr/share/keyrings/debian-archive-keyring.gpg";

/**
 * Prepares an apt for `system` in `folder`, which uses the host's Debian mirror. The caller must
 * prevent concurrent use of the folder.
 *
 * @returns the value of `APT_CONFIG` that selects it
 */
export async function aptOf({ debian, architecture }: System, folder: string): Promise<string> {
  const [config, updated] = [`${folder}/apt.conf`, `${folder}/updated`];
  const last = await Deno.stat(updated).then(({ mtime }) => mtime?.getTime() ?? 0, () => 0);
  if (Date.now() - last < FRESH) return config;
  for (const name of ["lists/partial", "archives/partial", "none"]) {
    await Deno.mkdir(`${folder}/${name}`, { recursive: true });
  }
  const source = `deb [signed-by=${KEYRING}] ${await mirror()} ${debian.codename} main\n`;
  await Deno.writeTextFile(`${folder}/sources.list`, source);
  await Deno.writeTextFile(`${folder}/status`, "");
  const settings = Object.entries({
    "APT::Architecture": architecture,
    "APT::Architectures": architecture,
    "APT::Sandbox::User": "root",
    "Dir::Cache": folder,
    "Dir::Etc::SourceList": `${folder}/sources.list`,
    "Dir::Etc::SourceParts": `${folder}/none`,
    "Dir::State::lists": `${folder}/lists`,
    "Dir::State::status": `${folder}/status`,
  });
  await Deno.writeTextFile(config, settings.map(([key, it]) => `${key} "${it}";\n`).join(""));
  await must(
    ["env", `APT_CONFIG=${config}`, "apt-get", "-qq", "--error-on=any", "update"],
    600_000,
  );
  await Deno.writeTextFile(updated, "");
  return config;
}

async function mirror(): Promise<string> {
  const listed = await must(["apt-get", "download", "--print-uris", "base-files"], 300_000);
  const address = /^'(\S+)\/pool\//.exec(listed)?.[1];
  if (address === undefined) throw new Error("apt knows no Debian mirror; run apt-get update");
  return address;
}
