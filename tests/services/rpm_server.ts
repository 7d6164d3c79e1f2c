/** A Debian server whose packages are managed by rpm and one installer, as on RHEL or SUSE. */
import { shellQuote } from "../../src/base/quote.ts";
import type { Machines, Name } from "./machines.ts";

export type Installer = "dnf" | "zypper";

/** A package of the test. */
export interface Rpm {
  readonly name: string;
  readonly version: string;
  /** Further lines for the preamble of its spec file. */
  readonly tags?: readonly string[];
  /** The sections of its spec file. By default, it has no files. */
  readonly sections?: string;
}

/** Debian's rpm keeps its database in the home directory, and dpkg's database would take precedence. */
const CONVERSION = `: >/var/lib/dpkg/status
  mkdir -p /etc/rpm /etc/yum.repos.d /etc/zypp/repos.d /etc/dnf/vars
  echo '%_dbpath /var/lib/rpm' >/etc/rpm/macros
  echo 9 >/etc/dnf/vars/releasever
  rpm --initdb`;
const REPOSITORIES = { dnf: "/etc/yum.repos.d", zypper: "/etc/zypp/repos.d" } as const;
const CLEAN = { dnf: "dnf clean all", zypper: "zypper clean --all" } as const;
/** The scripts of packages require a shell, which Debian has installed without rpm. */
const SHELL: Rpm = { name: "shell", version: "1", tags: ["Provides: /bin/sh"] };

function buildScript({ name, version, tags = [], sections = "%files" }: Rpm, to: string): string {
  const spec = [
    ...[`Name: ${name}`, `Version: ${version}`, "Release: 1", "BuildArch: noarch"],
    ...["Summary: test", "License: none", "AutoReqProv: no", ...tags],
    ...["%description", "test", sections],
  ].join("\n");
  return `echo ${shellQuote(spec)} >/tmp/spec; rpmbuild --quiet -bb -D '_rpmdir ${to}' /tmp/spec`;
}

/** One data node. */
export class RpmServer {
  private constructor(
    readonly machines: Machines,
    readonly name: Name,
    readonly installer: Installer,
  ) {}

  /** Leaves the machine one installer, and a repository that is not yet filled. */
  static async convert(machines: Machines, name: Name, installer: Installer): Promise<RpmServer> {
    const server = new RpmServer(machines, name, installer);
    await server.must(`${CONVERSION}; rm /usr/bin/${installer === "dnf" ? "zypper" : "dnf"}`);
    await server.addRepository("local", "file:///repository");
    await server.install([SHELL]);
    return server;
  }

  must(script: string): Promise<string> {
    return this.machines.must(this.name, script);
  }

  /** Both installers read the same format. */
  async addRepository(id: string, url: string, ...settings: string[]): Promise<void> {
    const lines = [`[${id}]`, `name=${id}`, `baseurl=${url}`, "enabled=1", "gpgcheck=0"];
    const text = [...lines, ...settings].join("\n");
    await this.must(`echo ${shellQuote(text)} >${REPOSITORIES[this.installer]}/${id}.repo`);
  }

  /** Replaces the content of the local repository. */
  async offer(packages: readonly Rpm[]): Promise<void> {
    await this.must(`rm -rf /repository; mkdir /repository
      ${packages.map((each) => buildScript(each, "/repository")).join("\n")}
      createrepo_c /repository; ${CLEAN[this.installer]}`);
  }

  /** Installs packages without the installer. */
  async install(packages: readonly Rpm[]): Promise<void> {
    await this.must(`${packages.map((each) => buildScript(each, "/tmp/built")).join("\n")}
      rpm --upgrade /tmp/built/noarch/*; rm -r /tmp/built`);
  }

  /** The names and versions of the installed packages, in alphabetical order. */
  async packages(): Promise<string[]> {
    const lines = await this.must("rpm -qa --qf '%{NAME} %{VERSION}\\n'");
    return lines.trim().split("\n").filter((line) => !line.startsWith(`${SHELL.name} `)).sort();
  }
}
