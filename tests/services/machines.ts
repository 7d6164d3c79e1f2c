/** Two Debian servers, a witness that can also be the client, and an optional server elsewhere. */
import assert from "node:assert/strict";
import { dirname } from "node:path";
import { must, Network, type Outcome, run } from "../e2e/network.ts";
import { sh } from "../shell.ts";
import { Host } from "../soak/host/host.ts";

/** The name of the group and of its volume. */
export const GROUP = "app";
export const SIZE_MIB = 512;
const NUMBERS = { node1: 1, node2: 2, vault: 8, witness: 9 } as const;
const COMMAND_TIMEOUT_MS = 20 * 60_000;
/** The stand-in for the NBD driver waits this long for a busy agent. */
const DEVICE_DEADTIME_MS = 10_000;
/** `apply` fills a volume through a loop device. */
export const LOOP_DEVICES = "[ -e /dev/loop-control ] || " +
  "{ mknod /dev/loop-control c 10 237; for n in {0..255}; do mknod /dev/loop$n b 7 $n; done; }";

/** A script for a Debian root, after which root can log in to every copy of it. */
export const MUTUAL_LOGIN = `systemctl disable ssh.service
    mkdir -p /root/.ssh; cd /root/.ssh; ssh-keygen -q -t ed25519 -N '' -f id_ed25519
    cp id_ed25519.pub authorized_keys
    echo "* $(cat /etc/ssh/ssh_host_ed25519_key.pub)" >known_hosts`;

export type Name = keyof typeof NUMBERS;

/** The machines of one test. */
export class Machines {
  readonly #network: Network;
  readonly #debian: string;
  readonly #cgroup: string;
  readonly #installed = new Map<Name, Host>();
  readonly #running = new Map<Name, Host>();

  private constructor(network: Network, debian: string, cgroup: string) {
    this.#network = network;
    this.#debian = debian;
    this.#cgroup = cgroup;
  }

  /** Each machine is a copy of the root `debian`. */
  static async create(debian: string, cgroup: string): Promise<Machines> {
    const plan = Object.entries(NUMBERS)
      .map(([name, number]) => ({ name, number, networks: [0, 1] as const }));
    return new Machines(await Network.create(plan), debian, cgroup);
  }

  /** Installs a machine that is off, and boots it. Its previous system and its replica are erased. */
  async install(name: Name): Promise<void> {
    const { directory } = this.#network;
    const host = new Host(name, this.#network, `${this.#cgroup}/${name}`);
    const state = dirname(host.root);
    if (this.#installed.has(name)) await sh("/", `umount -R ${state}; rmdir ${state}`);
    await sh(directory, `rm -rf ${name}; mkdir -p etc ${name}/etc ${name}/run`);
    await host.install(this.#debian);
    const names = Object.keys(NUMBERS)
      .map((each) => `${this.#network.address(each, 0)} ${each}.example.org ${each}`);
    host.write("/etc/hosts", ["127.0.0.1 localhost", ...names].join("\n"));
    if (name !== "witness") {
      host.device = { volume: GROUP, bytes: SIZE_MIB << 20, deadtime: DEVICE_DEADTIME_MS };
    }
    this.#installed.set(name, host);
    await this.powerOn(name);
  }

  /** Changes the files of a machine that is off. */
  edit(name: Name, script: string): void {
    this.#installed.get(name)!.edit(script);
  }

  async powerOn(name: Name): Promise<void> {
    const { directory } = this.#network;
    const host = this.#installed.get(name)!;
    await host.boot();
    this.#running.set(name, host);
    await this.#network.plug(name, true);
    // The stand-in runs outside the machine, whose agent has the default runtime directory.
    const init = Deno.readTextFileSync(`${dirname(host.root)}/init`).trim();
    const socket = `${GROUP}.sock`;
    await sh(directory, `ln -sf /proc/${init}/root/run/bascule/${socket} ${name}/run`);
    await this.must(name, `${LOOP_DEVICES}; systemctl is-system-running --wait || :`);
  }

  /** The file for a node's replica. Its path differs from all others that loop devices may have. */
  disk(name: Name): string {
    return `${this.#network.directory}/${name}/replica`;
  }

  /** Runs a script for bash, without a terminal. */
  run(name: Name, script: string, timeoutMs = COMMAND_TIMEOUT_MS): Promise<Outcome> {
    const environment = [
      ...["HOME=/root", "PATH=/usr/local/bin:/usr/sbin:/usr/bin"],
      ...["LC_ALL=C.UTF-8", "DEBIAN_FRONTEND=noninteractive"],
    ];
    const shell = ["timeout", `${timeoutMs / 1000}`, "bash", "-ec", `cd /; ${script}`];
    const { enter } = this.#running.get(name)!;
    return run([...enter, "env", "-i", ...environment, ...shell], 2 * timeoutMs);
  }

  /** Runs a script that must succeed, and returns all of its output. */
  async must(name: Name, script: string): Promise<string> {
    const { code, stdout, stderr } = await this.run(name, script);
    assert.equal(code, 0, `${name}$ ${script}\n${stdout}${stderr}`);
    return stdout + stderr;
  }

  /** The state and the latest log entries of the machines that are running. */
  async describe(): Promise<string> {
    const parts = [];
    for (const name of this.#running.keys()) {
      const { stdout } = await this.run(name, "bascule status || :; journalctl -n 40 -o cat");
      parts.push(`--- ${name}\n${stdout}`);
    }
    return parts.join("\n");
  }

  async cutPower(name: Name): Promise<void> {
    const host = this.#running.get(name)!;
    this.#running.delete(name);
    host.freeze();
    await this.#network.plug(name, false);
    await host.cutPower();
    // The network namespace outlasts the system, and would keep its virtual IP addresses.
    const reset = `ip -4 address flush dev eth0
      ip address add ${this.#network.address(name, 0)}/24 dev eth0`;
    await must(this.#network.on(name, ["sh", "-ec", reset]));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.#running.keys()].map((name) => this.cutPower(name)));
    await this.#network.remove();
  }
}

/**
 * The main function of a program that `runApart` starts. It boots the machines, and records the
 * failure of `play` as the result, which is otherwise empty.
 */
export async function playOnMachines<Settings extends { readonly debian: string }>(
  play: (machines: Machines, settings: Settings) => Promise<void>,
): Promise<never> {
  const [json, scratch, cgroup] = Deno.args as [string, string, string];
  const settings: Settings = JSON.parse(json);
  // Standard input ends when the test does.
  Deno.stdin.read(new Uint8Array(1)).then(() => Deno.exit(1));
  let failure = "";
  {
    await using machines = await Machines.create(settings.debian, cgroup);
    try {
      for (const name of ["node1", "node2", "witness"] as const) await machines.install(name);
      await play(machines, settings);
    } catch (error) {
      failure = `${error}\n${await machines.describe()}`;
    }
  }
  await Deno.writeTextFile(`${scratch}/result`, failure);
  Deno.exit(0);
}
