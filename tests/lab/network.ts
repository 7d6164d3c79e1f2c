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

/** Says that the namespace is there, and keeps it until nobody holds its standard input any more. */
const HOLDER = "echo 1 >/proc/sys/net/ipv6/conf/default/disable_ipv6; echo; read -r _";

/** Where bridges and machines are. It goes with this process, however that ends. */
export class Room {
  readonly #holder: Deno.ChildProcess;

  private constructor(holder: Deno.ChildProcess) {
    this.#holder = holder;
  }

  /** An empty one. */
  static async create(): Promise<Room> {
    const holder = new Deno.Command("unshare", {
      args: ["--net", "sh", "-c", HOLDER],
      stdin: "piped",
      stdout: "piped",
    }).spawn();
    for await (const _ of holder.stdout) return new Room(holder);
    throw new Error("no network namespace can be made: see above");
  }

  /** What runs the command line after it in here. */
  get enter(): string[] {
    return ["nsenter", `--net=/proc/${this.#holder.pid}/ns/net`];
  }

  /** Runs `ip` in here. */
  async ip(words: string): Promise<void> {
    await must([...this.enter, "ip", ...words.split(" ")]);
  }

  /** With all bridges and cables. */
  async remove(): Promise<void> {
    await this.#holder.stdin.close();
    await this.#holder.status;
  }
}

/** An Ethernet switch. */
export class Switch {
  readonly #room: Room;
  readonly #bridge: string;

  private constructor(room: Room, bridge: string) {
    this.#room = room;
    this.#bridge = bridge;
  }

  /** Without cables. `bridge`: a name of five letters at most. */
  static async create(room: Room, bridge: string): Promise<Switch> {
    await room.ip(`link add ${bridge} up type bridge`);
    return new Switch(room, bridge);
  }

  /** Lays a cable, and gives its tap device, into which machines can be plugged one after the other. */
  async lay(name: string): Promise<string> {
    const tap = this.#tap(name);
    await this.#room.ip(`tuntap add ${tap} mode tap`);
    await this.#room.ip(`link set ${tap} up master ${this.#bridge}`);
    return tap;
  }

  /** Gives the switch an address. Returns the words that run a server of this machine behind it. */
  async host(address: string): Promise<string[]> {
    await this.#room.ip("link set lo up");
    await this.#room.ip(`address replace ${address} dev ${this.#bridge}`);
    return this.#room.enter;
  }

  /** Whether the cable of `name` loses everything, in both directions, without a word to anybody. */
  lose(name: string, everything: boolean): Promise<void> {
    const where = everything ? "nomaster" : `master ${this.#bridge}`;
    return this.#room.ip(`link set ${this.#tap(name)} ${where}`);
  }

  #tap(name: string): string {
    return `${this.#bridge}-${name}`;
  }
}
