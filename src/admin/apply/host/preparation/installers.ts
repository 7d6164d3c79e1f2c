/** The commands with which apt, dnf and zypper install packages without removing any. */
import { runToEnd } from "../../../../os/process/run_program.ts";
import { systemPath } from "../../../../resource/process/busybox.ts";
import { locateProgram } from "../../../../resource/process/program.ts";
import type { WantedPackage } from "../../blueprint.ts";

const QUERY_TIMEOUT_MS = 300_000;

/**
 * With SYSTEMD_OFFLINE, systemctl ignores the starts and restarts that the scripts of packages request
 * (https://systemd.io/ENVIRONMENT). Unlike a policy-rc.d or a masked unit, it ends with the process.
 */
export const OFFLINE = "SYSTEMD_OFFLINE=1";
/** No script asks a question, or restarts the services that use an old library. */
export const QUIET_ENVIRONMENT = [
  "DEBIAN_FRONTEND=noninteractive",
  "NEEDRESTART_SUSPEND=1",
  "UCF_FORCE_CONFFOLD=1",
];

/** The packages of the lines that a simulation of apt prints for removals, upgrades and downgrades. */
export function replacedByApt(output: string): string[] {
  return [...output.matchAll(/^(?:Remv|Inst) ([^\s:]+)\S* \[/gm)].map(([, name]) => name!);
}

/** The same for the table that dnf prints before its question. */
export function replacedByDnf(output: string): string[] {
  const parts = output.match(/^(Upgrading|Downgrading|Removing).*:\n( .*\n)+/gm) ?? [];
  return [
    ...parts.flatMap((part) => [...part.matchAll(/^ (\S+)/gm)]),
    ...output.matchAll(/^ +replacing +(\S+?)(?:\.(?:noarch|x86_64|aarch64))?\s/gm),
  ].map(([, name]) => name!);
}

/** The same for the summary of zypper. */
export function replacedByZypper(output: string): string[] {
  return [...output.matchAll(/going to be (?:upgraded|downgraded|REMOVED):\n((?: .*\n)+)/g)]
    .flatMap(([, names]) => names!.trim().split(/\s+/));
}

/**
 * The beginning that the corrections of a version share with it: `15.` for 15.6, and `1:10.11.` for
 * 1:10.11.6. A version that is a date has none.
 */
export function seriesOf(version: string): string | undefined {
  return /^(\d+:)?(\d{1,3}\.\d+\.(?=\d)|\d{1,3}\.|\d{1,3}(?!\d))/.exec(version)?.[0];
}

/** The repositories often offer only the newest correction. Another series could convert the data. */
export function requestsOf(
  { exactly, ofSeries }: Installer,
  packages: readonly WantedPackage[],
): string[][] {
  const similar = packages.flatMap(({ name, version }) => {
    const series = seriesOf(version);
    return series === undefined ? name : ofSeries(name, series);
  });
  // zypper accepts its options only once, and before the packages.
  const isOption = (word: string) => word.startsWith("--");
  return [
    packages.map((each) => each.version ? exactly(each) : each.name),
    [...new Set(similar.filter(isOption)), ...similar.filter((word) => !isOption(word))],
  ];
}

/** A program that installs packages from repositories. */
export interface Installer {
  /** The command as an administrator would type it, without the packages. */
  readonly manual: string;
  /** Completes an installation that was interrupted. */
  readonly repair?: readonly string[];
  /** Reads the repositories, if `install` does not. */
  readonly refresh?: readonly string[];
  readonly install: readonly string[];
  /** Makes `install` only print what it would do. */
  readonly simulate: readonly string[];
  /** The present packages that would change, according to that output. */
  replaced(output: string): string[];
  /** The argument that requests the origin's version. */
  exactly(wanted: WantedPackage): string;
  /** The arguments that request any version with this beginning, such as `1:10.11.`. */
  ofSeries(name: string, series: string): string[];
  /** The installed packages that are in the way, as far as that is known without the network. */
  conflicts?(names: readonly string[]): Promise<string[]>;
}

/** By the name of the program. */
export const INSTALLERS: Record<string, Installer & { readonly format: string }> = {
  "apt-get": {
    format: "deb",
    manual: "apt-get install",
    repair: ["dpkg", "--force-confold", "--configure", "-a"],
    refresh: ["apt-get", "update"],
    install: [
      ...["apt-get", "install", "-y", "--no-remove", "--no-install-recommends"],
      ...["-o", "DPkg::Lock::Timeout=300", "-o", "DPkg::Options::=--force-confold"],
    ],
    simulate: ["--simulate"],
    replaced: replacedByApt,
    exactly: ({ name, version }) => `${name}=${version}`,
    ofSeries: (name, series) => [`${name}=${series}*`],
    async conflicts(names) {
      const command = ["apt-get", "install", "--simulate", "--no-install-recommends", ...names];
      const { stdout } = await runToEnd(command, QUERY_TIMEOUT_MS, { LC_ALL: "C" });
      return [...stdout.matchAll(/^Remv (\S+)/gm)].map(([, name]) => name!);
    },
  },
  // It removes a conflicting package only with --allowerasing.
  dnf: {
    format: "rpm",
    manual: "dnf install",
    install: ["dnf", "install", "-y", "--setopt=install_weak_deps=False"],
    simulate: ["--assumeno"],
    replaced: replacedByDnf,
    exactly: ({ name, version }) => `${name}-${version}`,
    ofSeries: (name, series) => [`${name}-${series}*`],
  },
  zypper: {
    format: "rpm",
    manual: "zypper install",
    install: ["zypper", "--non-interactive", "install", "--no-recommends", "--no-force-resolution"],
    simulate: ["--dry-run"],
    replaced: replacedByZypper,
    exactly: ({ name, version }) => `${name}=${version}`,
    ofSeries(name, series) {
      const [, start, last] = /^(.*?)(\d+)\.?$/.exec(series)!;
      return ["--capability", `${name}>=${start}${last}`, `${name}<${start}${Number(last) + 1}`];
    },
  },
};

/** Whether a program is in the system's directories. */
export function hasProgram(name: string): Promise<boolean> {
  return locateProgram(name, systemPath()).then(() => true, () => false);
}

/** The installer of this machine for packages of a format. */
export async function findInstaller(format: string): Promise<Installer | undefined> {
  for (const [program, installer] of Object.entries(INSTALLERS)) {
    if (installer.format === format && await hasProgram(program)) return installer;
  }
  return undefined;
}
