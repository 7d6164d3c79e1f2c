/**
 * The networks between the guests. Each network is a bridge with a tap device for each guest
 * interface. The bridges are in a separate network namespace, which has no route to the outside.
 *
 * A cable can be made to drop all packets while it keeps its carrier, so that no guest notices.
 * This needs no driver or packet filter in the guest.
 *
 * @module
 */
import { must } from "../e2e/network.ts";

/**
 * A script that reports that the namespace is ready, and keeps it alive until its standard input
 * closes.
 */
const HOLDER = "echo 1 >/proc/sys/net/ipv6/conf/default/disable_ipv6; echo; read -r _";

/**
 * The network namespace of the bridges and guests. It disappears when this process exits for any
 * reason.
 */
export class NetworkNamespace {
  readonly #holder: Deno.ChildProcess;

  private constructor(holder: Deno.ChildProcess) {
    this.#holder = holder;
  }

  static async create(): Promise<NetworkNamespace> {
    const holder = new Deno.Command("unshare", {
      args: ["--net", "sh", "-c", HOLDER],
      stdin: "piped",
      stdout: "piped",
    }).spawn();
    for await (const _ of holder.stdout) return new NetworkNamespace(holder);
    throw new Error("no network namespace can be made: see above");
  }

  /** The command prefix that runs a program in this namespace. */
  get enter(): string[] {
    return ["nsenter", `--net=/proc/${this.#holder.pid}/ns/net`];
  }

  /** Runs `ip` in this namespace. */
  async ip(words: string): Promise<void> {
    await must([...this.enter, "ip", ...words.split(" ")]);
  }

  /** Deletes the namespace with all of its bridges and tap devices. */
  async remove(): Promise<void> {
    await this.#holder.stdin.close();
    await this.#holder.status;
  }
}

/** An Ethernet switch. */
export class Switch {
  readonly #namespace: NetworkNamespace;
  readonly #bridge: string;

  private constructor(namespace: NetworkNamespace, bridge: string) {
    this.#namespace = namespace;
    this.#bridge = bridge;
  }

  /** Creates a switch without ports. `bridge` must have at most five characters. */
  static async create(namespace: NetworkNamespace, bridge: string): Promise<Switch> {
    await namespace.ip(`link add ${bridge} up type bridge`);
    return new Switch(namespace, bridge);
  }

  /**
   * Adds a port for a guest, and returns its tap device. The device is reused after each power
   * cycle.
   */
  async addPort(name: string): Promise<string> {
    const tap = this.#tap(name);
    await this.#namespace.ip(`tuntap add ${tap} mode tap`);
    await this.#namespace.ip(`link set ${tap} up master ${this.#bridge}`);
    return tap;
  }

  /**
   * Assigns an address to the switch. Returns the command prefix that runs a local server at that
   * address.
   */
  async host(address: string): Promise<string[]> {
    await this.#namespace.ip("link set lo up");
    await this.#namespace.ip(`address replace ${address} dev ${this.#bridge}`);
    return this.#namespace.enter;
  }

  /**
   * Starts or stops dropping all packets of a guest's port in both directions. The carrier stays
   * up.
   */
  dropPackets(name: string, drop: boolean): Promise<void> {
    const where = drop ? "nomaster" : `master ${this.#bridge}`;
    return this.#namespace.ip(`link set ${this.#tap(name)} ${where}`);
  }

  #tap(name: string): string {
    return `${this.#bridge}-${name}`;
  }
}
