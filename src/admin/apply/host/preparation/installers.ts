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
export const QUIET_ENVIRONMENT = [
  "SYSTEMD_OFFLINE=1",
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
  /** The installed packages that are in the way, as far as that is known without the network. */
  conflicts?(names: readonly string[]): Promise<string[]>;
}

const INSTALLERS: Record<string, Installer & { readonly format: string }> = {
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
  },
  zypper: {
    format: "rpm",
    manual: "zypper install",
    install: ["zypper", "--non-interactive", "install", "--no-recommends", "--no-force-resolution"],
    simulate: ["--dry-run"],
    replaced: replacedByZypper,
    exactly: ({ name, version }) => `${name}=${version}`,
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
