/** A node of the soak test as a machine, with a power switch, cables, a disk and a service manager. */
import { request } from "../../src/api/client.ts";
import type { StatusDocument } from "../../src/status/types.ts";
import { SickDisk } from "../dataplane/sick_disk.ts";
import { must, type Network, run } from "../e2e/network.ts";
import type { Node } from "../e2e/node.ts";
import { sh } from "../shell.ts";
import { textOf } from "./files.ts";
import { Host } from "./host/host.ts";
import { becomes } from "./waiting.ts";

/** Sends a signal to a process that may have ended. */
export function signal(pid: number, name: Deno.Signal): void {
  try {
    Deno.kill(pid, name);
  } catch (error) {
    if (!(error instanceof Deno.errors.NotFound)) throw error;
  }
}

/**
 * An isolated agent waits 8 deadtimes for a shared volume, and 3 for the release of its groups. The
 * edits of a run can also increase the deadtime.
 */
const EXIT_DEADTIMES = 20;

/** One machine. */
export class Machine {
  readonly name: string;
  readonly directory: string;
  /** The mount point of the file system that disk faults affect. */
  readonly disk: string;
  /** The device below that file system, once it is mounted. */
  device!: SickDisk;
  readonly host: Host;
  isOn = false;
  /** The process id of the agent, while the agent is expected to run. */
  pid: number | undefined;
  /** The agent's answer to the latest request, or null if it gave none. */
  status: StatusDocument | null = null;
  readonly #network: Network;
  readonly #exitLimit: number;
  readonly #pulled = new Set<number>();
  #freezer: Deno.ChildProcess | undefined;
  #switching: Promise<void> = Promise.resolve();
  #stopping: Promise<unknown> = Promise.resolve();

  constructor(readonly node: Node, network: Network, readonly cgroup: string, deadtime: number) {
    const { name, directory } = node;
    [this.name, this.directory, this.disk] = [name, directory, `${directory}/disk`];
    this.#network = network;
    this.#exitLimit = Math.max(60_000, EXIT_DEADTIMES * deadtime);
    this.host = new Host(name, network, cgroup);
    Deno.writeTextFileSync(`${directory}/agent.log`, "");
  }

  /** Requests the agent's status. Returns null if the agent does not respond. */
  async ask(): Promise<StatusDocument | null> {
    const asking = request(`${this.directory}/run`, "GET", "/v1/status");
    return await asking.catch(() => null) as StatusDocument | null;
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
    await this.#inTurn(() => this.#startAgent());
  }

  /** Ends the agent if it is running, and returns its exit code unless the machine has lost power. */
  async end(how: "stop" | "kill"): Promise<number | void> {
    const { pid } = this;
    if (pid === undefined) return;
    this.pid = undefined;
    signal(pid, how === "stop" ? "SIGTERM" : "SIGKILL");
    const ending = this.#exitCode(pid);
    this.#stopping = ending.catch(() => {});
    return await ending;
  }

  /** Pulls a cable or plugs it in. */
  plug(cable: 0 | 1, isPlugged: boolean): Promise<void> {
    this.#pulled[isPlugged ? "delete" : "add"](cable);
    return this.#inTurn(() => this.#network.plug(this.name, isPlugged && this.isOn, [cable]));
  }

  /** Ends all processes, and clears the state that a reboot loses, except for the disk's page cache. */
  powerOff(): Promise<void> {
    return this.#inTurn(async () => {
      if (!this.isOn) return;
      this.isOn = false;
      this.pid = undefined;
      this.host.freeze();
      await this.#network.plug(this.name, false);
      await Promise.all([this.host.cutPower(), this.thawDisk()]);
      const reset = `rm -rf ${this.directory}/run
        ip -o link show type macvlan | sed 's/^[0-9]*: //; s/@.*//' | xargs -rn1 ip link del
        ip -4 address flush dev eth0
        ip address add ${this.#network.address(this.name, 0)}/24 dev eth0`;
      await must(this.#network.on(this.name, ["sh", "-ec", reset]));
    });
  }

  /** Boots the machine if it is off. */
  powerOn(startsAgent = true): Promise<void> {
    return this.#inTurn(async () => {
      if (this.isOn) return;
      await this.host.boot();
      const cables = ([0, 1] as const).filter((cable) => !this.#pulled.has(cable));
      await this.#network.plug(this.name, true, cables);
      this.isOn = true;
      if (startsAgent) await this.#startAgent();
    });
  }

  /** Creates the file system. It and its device disappear when the process of the test ends. */
  async mountDisk(sizeMiB = 256): Promise<void> {
    await sh(this.directory, `mkdir disk; mkfs.ext4 -qb4096 ext4 ${sizeMiB}M`);
    this.device = await SickDisk.attach(`${this.directory}/ext4`);
    await must(["mount", this.device.path, this.disk]);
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

  async #startAgent(): Promise<void> {
    if (!this.isOn || this.pid !== undefined) return;
    const file = `${this.directory}/pid`;
    Deno.writeTextFileSync(file, "");
    await must([...this.host.enter, "systemctl", "start", "--no-block", "bascule"]);
    if (!await becomes(60_000, () => textOf(file))) {
      throw new Error(`systemd does not start the agent of ${this.name}`);
    }
    this.pid = Number(textOf(file));
  }

  async #exitCode(pid: number): Promise<number | void> {
    if (!await becomes(this.#exitLimit, () => textOf(`/proc/${pid}/stat`) === "")) {
      signal(pid, "SIGKILL");
      throw new Error(`the agent of ${this.name} did not end`);
    }
    const show = ["systemctl", "show", "--value", "-pExecMainCode,ExecMainStatus", "bascule"];
    const { code, stdout } = await run([...this.host.enter, ...show]);
    const [cause, status] = stdout.split("\n").map(Number);
    // As in waitid(2), a cause above 1 means that the status is a signal.
    if (code === 0) return cause! > 1 ? 128 + status! : status!;
  }

  #inTurn(work: () => Promise<void>): Promise<void> {
    return this.#switching = this.#switching.then(work, work);
  }
}
