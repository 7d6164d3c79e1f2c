/**
 * The hosts of one test: network namespaces with unique names, connected by two bridges.
 *
 * The bridges are in a separate namespace, so a test leaves the machine's own network unchanged. A
 * small shell process, the guardian, waits for the end of its standard input. It then stops every
 * process and removes every namespace. This works however the test ends, including by `kill -9`,
 * and a normal cleanup uses the same mechanism.
 *
 * @module
 */
import { namespacesMissing } from "../os/namespace.ts";

/** The exit code and output of a program. */
export interface Outcome {
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
}

/** The timeout of a helper program, in milliseconds. It is far more than any of them needs. */
const TIMEOUT_MS = 60_000;
/**
 * Milliseconds by which a test may exceed its planned duration. A hung test then fails
 * individually, and the others continue.
 */
const TEST_TIMEOUT_MS = 15 * 60_000;
/** A script that cleans up after the test as soon as its standard input is closed. */
const GUARDIAN = `read -r _
directory=$1; shift
for name in "$@"; do
  for _ in 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 19 20; do
    pids=$(ip netns pids "$name") && [ -n "$pids" ] || break
    kill -9 $pids
    sleep 0.1
  done
  ip netns del "$name"
done
findmnt -rn -o TARGET --source "$directory" | xargs -r umount --lazy
for file in "$directory"/*/*; do
  timeout 10 losetup -j "$file" | cut -d: -f1 | xargs -r -n1 losetup -d
done
rm -rf "$directory"`;

/**
 * Runs a program until it exits. On a timeout, it kills the program and rejects, without waiting
 * for descendants that hold the output open.
 */
export async function run(command: readonly string[], patience = TIMEOUT_MS): Promise<Outcome> {
  const [program = "", ...args] = command;
  const child = new Deno.Command(program, {
    args,
    stdin: "null",
    stdout: "piped",
    stderr: "piped",
  }).spawn();
  const late = Promise.withResolvers<never>();
  const timer = setTimeout(() => {
    try {
      child.kill("SIGKILL");
    } catch {
      // The program has exited, and a descendant holds its output open.
    }
    late.reject(new Error(`${command.join(" ")}: has not ended in ${patience / 1000} s`));
  }, patience);
  try {
    const { code, stdout, stderr } = await Promise.race([child.output(), late.promise]);
    const text = new TextDecoder();
    return { code, stdout: text.decode(stdout), stderr: text.decode(stderr) };
  } finally {
    clearTimeout(timer);
  }
}

/** Runs a program and returns its standard output. Throws if the program fails. */
export async function must(command: readonly string[], patience = TIMEOUT_MS): Promise<string> {
  const { code, stdout, stderr } = await run(command, patience);
  if (code !== 0) throw new Error(`${command.join(" ")}: exit code ${code}: ${stdout}${stderr}`);
  return stdout;
}

/**
 * Registers an end-to-end test. If a prerequisite is missing, the test is listed as ignored with
 * the reason. `asked` is its planned duration in milliseconds.
 */
export function e2eTest(
  name: string,
  tools: readonly string[],
  test: () => Promise<void>,
  asked = 0,
): void {
  // The compiler builds the launcher of the executable.
  const needs = namespacesMissing(["cc", ...tools]);
  if (needs === undefined) Deno.test({ name, fn: test, timeout: TEST_TIMEOUT_MS + asked });
  else Deno.test.ignore(`not run here (${needs}): ${name}`, () => {});
}

/** A host, with its number in the address plan. */
export interface HostPlan {
  readonly name: string;
  readonly number: number;
  /** The host's networks: 0 is the LAN, and 1 connects the servers. */
  readonly networks: readonly (0 | 1)[];
}

/** The namespaces of one test. */
export class Network {
  /**
   * A directory for the test's files, which is removed with the network. Its path is short enough
   * for Unix sockets.
   */
  readonly directory: string;
  readonly #id: string;
  readonly #hosts: ReadonlyMap<string, HostPlan>;
  readonly #guardian: Deno.ChildProcess;

  private constructor(directory: string, id: string, hosts: readonly HostPlan[]) {
    this.directory = directory;
    this.#id = id;
    this.#hosts = new Map(hosts.map((host) => [host.name, host]));
    const names = [...hosts.map(({ name }) => this.namespace(name)), this.#switch];
    this.#guardian = new Deno.Command("sh", {
      args: ["-c", GUARDIAN, "guardian", directory, ...names],
      stdin: "piped",
      stdout: "null",
      stderr: "null",
      // A separate session lets the guardian survive an interrupt from the terminal.
      detached: true,
    }).spawn();
  }

  /** Creates the hosts, connects them to their networks, and assigns their addresses. */
  static async create(hosts: readonly HostPlan[]): Promise<Network> {
    const directory = await Deno.makeTempDir({ prefix: "bsc-" });
    const network = new Network(directory, crypto.randomUUID().slice(0, 6), hosts);
    try {
      await network.#build();
      return network;
    } catch (error) {
      await network.remove();
      throw error;
    }
  }

  /**
   * Creates a subdirectory on tmpfs, and returns its path. On the disk, the sync of a vote could wait
   * for the writes of other tests for longer than the deadtime.
   */
  async inMemory(subdirectory: string): Promise<string> {
    const path = `${this.directory}/${subdirectory}`;
    await Deno.mkdir(path, { recursive: true });
    // The guardian finds the mount by its source.
    await must(["mount", "-t", "tmpfs", "-o", "mode=755", this.directory, path]);
    return path;
  }

  /** Name of a host's network namespace. */
  namespace(host: string): string {
    return `bsc-${this.#id}-${host}`;
  }

  /** Address of a host on a network, without its prefix length. */
  address(host: string, network: 0 | 1): string {
    return `10.88.${network}.${this.#plan(host).number}`;
  }

  /** Command line that runs `command` on `host`. */
  on(host: string, command: readonly string[]): string[] {
    return ["ip", "netns", "exec", this.namespace(host), ...command];
  }

  /** Hardware address of a host on the LAN, as `ip` and `tcpdump` write it. */
  async mac(host: string): Promise<string> {
    const shown = await this.#ip(host, "-o", "link", "show", "eth0");
    const found = shown.match(/link\/ether ([0-9a-f:]{17})/);
    if (!found) throw new Error(`no hardware address in: ${shown}`);
    return found[1]!;
  }

  /** IPv4 addresses that a host has now, on all its interfaces. */
  async addresses(host: string): Promise<string[]> {
    const shown = await this.#ip(host, "-o", "-4", "address", "show");
    return [...shown.matchAll(/inet ([0-9.]+)/g)].map((found) => found[1]!);
  }

  /** Connects or disconnects a host's cables to the given networks, by default all of them. */
  async plug(host: string, up: boolean, networks = this.#plan(host).networks): Promise<void> {
    for (const network of networks) {
      await this.#ipSwitch("link", "set", `${host}-${network}`, up ? "up" : "down");
    }
  }

  /**
   * Blocks all packets between `host` and `others`. Their traffic with the remaining hosts is not
   * affected.
   */
  async cut(host: string, others: readonly string[]): Promise<void> {
    await this.#blackholes("add", host, others);
  }

  /** Undoes {@linkcode cut}. */
  async heal(host: string, others: readonly string[]): Promise<void> {
    await this.#blackholes("del", host, others);
  }

  /** Ids of the processes that run on a host. */
  async pids(host: string): Promise<number[]> {
    const { stdout } = await run(["ip", "netns", "pids", this.namespace(host)]);
    return stdout.split("\n").map(Number).filter((pid) => pid > 1);
  }

  /** Ends every process of a host with SIGKILL. */
  async killAll(host: string): Promise<void> {
    for (const pid of await this.pids(host)) {
      try {
        Deno.kill(pid, "SIGKILL");
      } catch {
        // The process has already exited.
      }
    }
  }

  /** Kills all processes on the hosts, and removes the namespaces and files. */
  async remove(): Promise<void> {
    await this.#guardian.stdin.close().catch(() => {});
    await this.#guardian.status;
  }

  get #switch(): string {
    return `bsc-${this.#id}-switch`;
  }

  #plan(host: string): HostPlan {
    const plan = this.#hosts.get(host);
    if (!plan) throw new Error(`there is no host ${host}`);
    return plan;
  }

  #ip(host: string, ...args: string[]): Promise<string> {
    return must(["ip", "-n", this.namespace(host), ...args]);
  }

  #ipSwitch(...args: string[]): Promise<string> {
    return must(["ip", "-n", this.#switch, ...args]);
  }

  async #build(): Promise<void> {
    await must(["ip", "netns", "add", this.#switch]);
    for (const bridge of ["lan0", "lan1"]) {
      await this.#ipSwitch("link", "add", bridge, "type", "bridge");
      await this.#ipSwitch("link", "set", bridge, "up");
    }
    for (const { name, number, networks } of this.#hosts.values()) {
      const namespace = this.namespace(name);
      await must(["ip", "netns", "add", namespace]);
      await this.#ip(name, "link", "set", "lo", "up");
      for (const network of networks) {
        const [port, nic] = [`${name}-${network}`, `eth${network}`];
        const peer = ["peer", "name", nic, "netns", namespace];
        await this.#ipSwitch("link", "add", port, "type", "veth", ...peer);
        await this.#ipSwitch("link", "set", port, "master", `lan${network}`, "up");
        await this.#ip(name, "address", "add", `10.88.${network}.${number}/24`, "dev", nic);
        await this.#ip(name, "link", "set", nic, "up");
      }
    }
  }

  /**
   * Adds or removes blackhole routes on both sides, so that traffic is blocked in both directions.
   */
  async #blackholes(verb: "add" | "del", host: string, others: readonly string[]): Promise<void> {
    const pairs = others.flatMap((other) => [[host, other], [other, host]] as const);
    for (const [from, to] of pairs) {
      for (const network of this.#plan(to).networks) {
        await this.#ip(from, "route", verb, "blackhole", `${this.address(to, network)}/32`);
      }
    }
  }
}
