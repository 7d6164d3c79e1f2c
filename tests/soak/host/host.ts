/**
 * The operating system of a machine: systemd as PID 1 of its own namespaces, on an overlay of a
 * root file system. Files survive a power cut, except for those in /run.
 */
import { execFileSync } from "node:child_process";
import { dirname, resolve } from "node:path";
import { shellLine } from "../../../src/base/quote.ts";
import { isPopulated, removeCgroup } from "../../../src/os/process/cgroup.ts";
import { type Network, run } from "../../e2e/network.ts";
import { sh } from "../../shell.ts";
import { textOf } from "../files.ts";
import { becomes, within } from "../waiting.ts";

/** The root folder of the sources. */
export const PROJECT = resolve(import.meta.dirname!, "../../..");
/** The /proc of the test, in which the processes of a machine find their ids as the test sees them. */
export const OUTER_PROC = "/run/outer";

/** One installed system. */
export class Host {
  /** The prefix that makes a command run on this system. It fails while the system is off. */
  readonly enter: readonly string[];
  /** The root file system, without the mounts that the system makes. */
  readonly root: string;
  /** The volume that appears as /dev/VOLUME after the next boot. */
  device: { volume: string; bytes: number; deadtime: number } | undefined;
  readonly #state: string;
  readonly #cgroup: string;
  readonly #environment: Record<string, string>;
  #power: Deno.ChildProcess | undefined;

  constructor(readonly name: string, network: Network, cgroup: string) {
    // The root must be outside the network's directory, which is removed recursively.
    this.#state = `${dirname(network.directory)}/${name}`;
    this.#cgroup = cgroup;
    this.root = `${this.#state}/root`;
    this.enter = ["sh", "-e", `${this.#state}/enter`];
    this.#environment = {
      ...{ NAME: name, STATE: this.#state, CGROUP: cgroup, SITE: network.directory },
      ...{ NETWORK: network.namespace(name), PROJECT, OUTER_PROC },
    };
  }

  /** Creates the root file system as an overlay of a root folder, which may be `/`. */
  async install(root: string): Promise<void> {
    await Deno.mkdir(this.#state);
    // dpkg renames directories, which an overlay permits only with redirect_dir. With xino, all
    // files have the device number of their directory, as on a disk.
    const lower = `${shellLine(root)},redirect_dir=on,xino=on`;
    await sh(
      "/",
      `mount -t tmpfs host ${this.#state}; cd ${this.#state}; mkdir upper work root
      mount -t overlay -o lowerdir=${lower},upperdir=$PWD/upper,workdir=$PWD/work root root`,
    );
    const enter = `read -r init <${this.#state}/init; cd ${this.#cgroup}
      mkdir -p session; echo $$ >session/cgroup.procs; unset TMPDIR
      exec nsenter --target "$init" --mount --pid --net --uts --ipc --cgroup "$@"`;
    Deno.writeTextFileSync(`${this.#state}/enter`, enter);
  }

  /** Changes files with a script, even if the system is off. No symbolic link can lead outside. */
  edit(script: string, ...args: string[]): void {
    execFileSync("chroot", [this.root, "sh", "-ec", script, "sh", ...args]);
  }

  /** Writes a file of the system, without the indentation of the text. */
  write(path: string, text: string): void {
    this.edit('mkdir -p "${1%/*}"; printf "%s\\n" "$2" >"$1"', path, text.replace(/^ +/gm, ""));
  }

  /** Boots the system, and waits until systemd accepts commands. */
  async boot(): Promise<void> {
    const { device } = this;
    const args = device ? [device.volume, `${device.bytes}`, `${device.deadtime / 1000}`] : [];
    Deno.mkdirSync(this.#cgroup);
    this.#power = new Deno.Command("unshare", {
      args: ["--mount", "sh", `${import.meta.dirname}/power.sh`, ...args],
      env: this.#environment,
      stdin: "piped",
      detached: true,
    }).spawn();
    const isUp = async () =>
      textOf(`${this.#state}/init`) &&
      (await run([...this.enter, "systemctl", "start", "ssh.socket"])).code === 0;
    if (!await becomes(60_000, isUp)) throw new Error(`${this.name} does not boot`);
  }

  /** Stops all processes at once, so that none of them reacts to the steps of a power cut. */
  freeze(): void {
    Deno.writeTextFileSync(`${this.#cgroup}/cgroup.freeze`, "1");
  }

  /** Ends all processes, and releases the device. */
  async cutPower(): Promise<void> {
    await this.#power!.stdin.close();
    if (!await within(60_000, this.#power!.status) || !await destroyCgroup(this.#cgroup)) {
      throw new Error(`${this.name} does not power off`);
    }
  }

  /** Removes all units, so that the system starts only what a test installs afterwards. */
  removeUnits(): void {
    this.edit(`rm -rf /etc/systemd/system/* /usr/lib/systemd/system/* /etc/rc?.d/* /etc/fstab
      rm -rf /usr/lib/systemd/system-generators /usr/sbin/policy-rc.d`);
    for (const target of ["sysinit", "basic", "multi-user", "shutdown"]) {
      this.write(`/usr/lib/systemd/system/${target}.target`, "[Unit]\nDefaultDependencies=no");
    }
  }
}

/** Kills the processes of a cgroup and removes it. Returns whether that succeeded. */
export function destroyCgroup(directory: string): Promise<boolean> {
  return becomes(60_000, () => {
    Deno.writeTextFileSync(`${directory}/cgroup.kill`, "1");
    return !isPopulated(directory) && removeCgroup(directory, directory);
  });
}
