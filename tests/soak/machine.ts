/** A node of the soak test as a machine, with a power switch, cables, a disk and a service manager. */
import { isPopulated, removeCgroup } from "../../src/os/process/cgroup.ts";
import type { StatusDocument } from "../../src/status/types.ts";
import { must, type Network } from "../e2e/network.ts";
import type { Node } from "../e2e/node.ts";
import { sh } from "../shell.ts";
import { textOf } from "./files.ts";
import { becomes } from "./waiting.ts";

/** Sends a signal to a process that may have ended. */
export function signal(pid: number, name: Deno.Signal): void {
  try {
    Deno.kill(pid, name);
  } catch (error) {
    if (!(error instanceof Deno.errors.NotFound)) throw error;
  }
}

/** One machine. */
export class Machine {
  readonly name: string;
  readonly directory: string;
  /** The mount point of the file system that disk faults affect. */
  readonly disk: string;
  isOn = true;
  /** The process id of the agent, while the agent is expected to run. */
  pid: number | undefined;
  /** The agent's answer to the latest request, or null if it gave none. */
  status: StatusDocument | null = null;
  readonly #network: Network;
  readonly #pulled = new Set<number>();
  #freezer: Deno.ChildProcess | undefined;
  #switching: Promise<void> = Promise.resolve();
  #stopping: Promise<unknown> = Promise.resolve();

  constructor(readonly node: Node, network: Network, readonly cgroup: string) {
    const { name, directory } = node;
    [this.name, this.directory, this.disk] = [name, directory, `${directory}/disk`];
    this.#network = network;
    const enter = `echo $$ >${cgroup}/cgroup.procs
      mount --bind ${directory}/boot_id /proc/sys/kernel/random/boot_id; exec "$@"`;
    Deno.writeTextFileSync(`${directory}/enter`, enter);
    Deno.writeTextFileSync(`${directory}/agent.log`, "");
    node.enter = [...node.enter, "sh", "-e", `${directory}/enter`];
    this.#boot();
  }

  /** Whether the agent has ended although it is expected to run. */
  get hasCrashed(): boolean {
    return this.pid !== undefined && textOf(`/proc/${this.pid}/stat`) === "";
  }

  /** Returns the machine's IPv4 addresses. While the agent runs, this needs no child process. */
  async addresses(): Promise<string[]> {
    return textOf(`/proc/${this.pid}/net/fib_trie`).match(/[\d.]+(?=\s+\/32 host LOCAL)/g) ??
      await this.#network.addresses(this.name);
  }

  /** Starts the agent, unless it is running or the machine is off. */
  async start(): Promise<void> {
    await this.#stopping;
    if (!this.isOn || this.pid !== undefined) return;
    this.node.start();
    this.pid = this.node.pid;
  }

  /** Ends the agent if it is running. Returns the exit code after `stop`. */
  async end(how: "stop" | "kill"): Promise<number | void> {
    if (this.pid === undefined) return;
    this.pid = undefined;
    const ending = this.node[how]();
    this.#stopping = ending.catch(() => {});
    return await ending;
  }

  /** Pulls a cable or plugs it in. */
  plug(cable: 0 | 1, isPlugged: boolean): Promise<void> {
    this.#pulled[isPlugged ? "delete" : "add"](cable);
    return this.#inTurn(() => this.#network.plug(this.name, isPlugged && this.isOn, [cable]));
  }

  /** Ends all processes, and clears the state that a reboot loses, except for the page cache. */
  powerOff(): Promise<void> {
    return this.#inTurn(async () => {
      if (!this.isOn) return;
      this.isOn = false;
      Deno.writeTextFileSync(`${this.cgroup}/cgroup.freeze`, "1");
      await this.#network.plug(this.name, false);
      await Promise.all([this.end("kill"), this.thawDisk()]);
      if (!await destroyCgroup(this.cgroup)) throw new Error(`${this.name} does not power off`);
      const reset = `rm -rf ${this.directory}/run
        ip -o link show type macvlan | sed 's/^[0-9]*: //; s/@.*//' | xargs -rn1 ip link del
        ip -4 address flush dev eth0
        ip address add ${this.#network.address(this.name, 0)}/24 dev eth0`;
      await must(this.#network.on(this.name, ["sh", "-ec", reset]));
    });
  }

  /** Boots the machine if it is off. */
  powerOn(): Promise<void> {
    return this.#inTurn(async () => {
      if (this.isOn) return;
      this.#boot();
      const cables = ([0, 1] as const).filter((cable) => !this.#pulled.has(cable));
      await this.#network.plug(this.name, true, cables);
      this.isOn = true;
      await this.start();
    });
  }

  /** Creates the file system. It disappears with the mount namespace of the test. */
  async mountDisk(): Promise<void> {
    await sh(this.directory, "mkdir disk; mkfs.ext4 -qb4096 ext4 256M; mount -o loop ext4 disk");
  }

  /** Makes all writes to the disk hang. The disk is thawed even if the test is killed. */
  freezeDisk(): void {
    const script = 'mountpoint -q "$0" && fsfreeze -f "$0" && { read _; fsfreeze -u "$0"; }';
    const args = ["-c", script, this.disk];
    this.#freezer = new Deno.Command("sh", { args, stdin: "piped", detached: true }).spawn();
  }

  /** Lets the writes continue. */
  async thawDisk(): Promise<void> {
    const freezer = this.#freezer;
    this.#freezer = undefined;
    await freezer?.stdin.close();
    if ((await freezer?.status)?.success === false) throw new Error("fsfreeze has failed");
  }

  #boot(): void {
    Deno.writeTextFileSync(`${this.directory}/boot_id`, `${crypto.randomUUID()}\n`);
    Deno.mkdirSync(this.cgroup);
  }

  #inTurn(work: () => Promise<void>): Promise<void> {
    return this.#switching = this.#switching.then(work, work);
  }
}

/** Kills the processes of a cgroup and removes it. Returns whether that succeeded. */
export function destroyCgroup(directory: string): Promise<boolean> {
  return becomes(60_000, () => {
    Deno.writeTextFileSync(`${directory}/cgroup.kill`, "1");
    return !isPopulated(directory) && removeCgroup(directory, directory);
  });
}
