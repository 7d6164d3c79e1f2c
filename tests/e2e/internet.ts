/** Moves the witness of a test cluster behind a router, with a round trip of 80 ms and 2 % loss. */
import { existsSync } from "node:fs";
import type { Cluster } from "./cluster.ts";
import { must } from "./network.ts";

export const WITNESS_ADDRESS = "203.0.113.9";
export const ROUTER_ADDRESS = "10.88.0.8";

/** The host `spare` is the router. */
export class Internet {
  constructor(readonly cluster: Cluster) {}

  /** @param hidden the side whose addresses and ports the router translates */
  async build(hidden: "servers" | "witness", witnessLink: string): Promise<void> {
    const { cluster, cluster: { network } } = this;
    this.setWire(40);
    await this.sh("spare", `python3 ${import.meta.dirname}/slow_wire.py ${this.#wire} >&- 2>&- &`);
    await cluster.until("the wire exists", () => existsSync(`${this.#wire}.log`));
    const outside = hidden === "servers" ? "near" : "eth0";
    await this.sh(
      "spare",
      `ip link set far netns ${network.namespace("witness")}; ip link set near up
      ip address add 203.0.113.1/24 dev near; echo 1 >/proc/sys/net/ipv4/ip_forward
      nft 'add table ip n; add chain ip n out { type nat hook postrouting priority 100; }
        add rule ip n out oif ${outside} masquerade fully-random
        add chain ip n in { type filter hook forward priority 0; }
        add rule ip n in iif ${outside} ct state new drop'`,
    );
    await this.sh(
      "witness",
      `ip link set eth0 down; ip link set eth1 down; ip link set far up
      ip address add ${WITNESS_ADDRESS}/24 dev far; ip route add default dev far`,
    );
    for (const host of ["alpha", "beta"]) {
      await this.sh(host, `ip route add default via ${ROUTER_ADDRESS}`);
    }
    cluster.reconfigure(['"udp://10.88.0.9:6940","udp://10.88.1.9:6940"', witnessLink]);
    this.#useOwnNames();
  }

  sh(host: string, script: string): Promise<string> {
    return must(this.cluster.network.on(host, ["sh", "-ec", script]));
  }

  /** Sets the one-way delay in milliseconds, and the length of the longest packet that passes. */
  setWire(delay: number, longest = 1500): void {
    Deno.writeTextFileSync(`${this.#wire}.new`, `${delay} ${longest}`);
    Deno.renameSync(`${this.#wire}.new`, this.#wire);
  }

  /** Replaces `/etc/hosts` on all nodes. */
  setNames(hosts: string): void {
    Deno.writeTextFileSync(`${this.cluster.network.directory}/hosts`, `${hosts}\n`);
  }

  /** The kernel also forgets the translations that used the previous address. */
  async renumber(host: string, device: string, address: string): Promise<void> {
    await this.sh(
      host,
      `ip -4 address flush ${device}; ip address add ${address}/24 dev ${device}`,
    );
  }

  /** All packets that have entered the wire. */
  get captured(): string {
    return new TextDecoder("latin1").decode(Deno.readFileSync(`${this.#wire}.log`));
  }

  get #wire(): string {
    return `${this.cluster.network.directory}/wire`;
  }

  #useOwnNames(): void {
    const { nodes, network: { directory } } = this.cluster;
    this.setNames("");
    Deno.writeTextFileSync(`${directory}/resolv.conf`, "nameserver 127.0.0.1\n");
    const script = 'for f in hosts resolv.conf; do mount --bind "$0/$f" /etc/$f; done; exec "$@"';
    // "ip netns exec" gives each command a mount namespace of its own.
    for (const node of nodes) node.enter = [...node.enter, "sh", "-ec", script, directory];
  }
}
