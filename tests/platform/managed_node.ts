/**
 * The active node a, whose interface eth0 belongs to a manager of the network. The witness is also
 * the client, and each data node answers it with its name.
 */
import assert from "node:assert/strict";
import { printLine } from "../../src/cli/base/output.ts";
import { listAddresses } from "../../src/os/net/netlink.ts";
import { type Network, run } from "../e2e/network.ts";
import { until } from "../wait.ts";
import { attempt, eventually, shell, startAgent, untilHealthy, VIP } from "./site.ts";

const VIP6 = "fd00:88::50";
const WITH_MAC = "10.88.0.51";
/** The client connects to this address from one that only the group's route leads to. */
const ROUTED = "10.88.0.52";
const REMOTE_CLIENT = "203.0.113.9";
const ADDRESSES = [VIP, VIP6, WITH_MAC, ROUTED];
const GROUPS = ["web", "six", "mac", "routed"];
const LOG = "/run/logs/a";

/** Frequent health checks are certain to fall into the time without the address. */
export const OTHER_GROUPS = `[groups.six]
resources = [{ kind = "ip", address = "${VIP6}/64", interface = "eth0", monitor_interval = "100ms" }]
[groups.mac]
resources = [
  { kind = "ip", address = "${WITH_MAC}/24", mac = "02:00:00:00:01:01", monitor_interval = "100ms" },
]
[groups.routed]
resources = [
  "ip:${ROUTED}/24",
  { kind = "route", destination = "${REMOTE_CLIENT}", gateway = "10.88.0.3", source = "${ROUTED}", monitor_interval = "100ms" },
]
`;

const isPresent = (address: string) => listAddresses(address).length > 0;

export class ManagedNode {
  readonly #network: Network;
  readonly #settled: string;

  private constructor(network: Network, settled: string) {
    this.#network = network;
    this.#settled = settled;
  }

  /**
   * Starts the servers and the agents.
   *
   * @param settled a script that succeeds when the manager has finished configuring eth0
   */
  static async start(network: Network, settled: string): Promise<ManagedNode> {
    const client = `ip -n ${network.namespace("w")}`;
    await shell(`${client} address add fd00:88::3/64 dev eth0 nodad
      ${client} address add ${REMOTE_CLIENT} dev lo
      ${client} route add ${ROUTED} dev eth0 src ${REMOTE_CLIENT}`);
    for (const host of ["a", "b"]) {
      await shell(`systemd-run -p NetworkNamespacePath=/run/netns/${network.namespace(host)} \
        systemd-socket-activate --listen 80 --accept --inetd echo ${host}`);
    }
    const node = new ManagedNode(network, settled);
    await node.#untilSettled();
    for (const host of ["a", "b", "w"]) await startAgent(network, host);
    await node.#untilActive();
    return node;
  }

  /** Runs a command of the manager, and prints the longest time without an address. */
  async survives(command: string): Promise<void> {
    let seen = performance.now();
    let longest = 0;
    const timer = setInterval(() => {
      if (ADDRESSES.every(isPresent)) seen = performance.now();
      else longest = Math.max(longest, performance.now() - seen);
    }, 5);
    try {
      await this.#keepsGroups(command, () => shell(command));
    } finally {
      clearInterval(timer);
    }
    printLine(`${Math.round(longest)} ms without an address: ${command}`);
  }

  /** All hosts lose their carriers for a deadtime. */
  survivesSwitchOutage(): Promise<void> {
    return this.#keepsGroups("an outage of the switch", async () => {
      const { length } = Deno.readTextFileSync(LOG);
      for (const host of ["a", "b", "w"]) await this.#network.plug(host, false, [0]);
      const isLinkDown = () => Deno.readTextFileSync(LOG).includes(" link-down ", length);
      await eventually("the outage has lasted for a deadtime", isLinkDown);
      for (const host of ["a", "b", "w"]) await this.#network.plug(host, true, [0]);
    });
  }

  /** The groups leave the node, and the manager restores none of their addresses with its own. */
  async returnsAfterPulledCable(): Promise<void> {
    await this.#network.plug("a", false, [0]);
    await this.#untilServedBy("b");
    await this.#network.plug("a", true, [0]);
    await this.#untilSettled();
    await untilHealthy("a");
    assert.deepEqual(ADDRESSES.filter(isPresent), []);
    await this.#untilServedBy("b");
    for (const group of GROUPS) {
      await shell(`bascule move ${group} a --node a --runtime-dir /run/a
        bascule unmove ${group} --node a --runtime-dir /run/a`);
    }
    await this.#untilActive();
  }

  /** A manager that had adopted an address would keep it, or restore it at its next `reload`. */
  async losesAddressesWithAgent(reload: string): Promise<void> {
    await shell("systemctl kill --signal=KILL a");
    await this.#untilServedBy("b");
    await shell(reload);
    await this.#untilSettled();
    assert.deepEqual(ADDRESSES.filter(isPresent), []);
    await this.#untilServedBy("b");
  }

  async #keepsGroups(what: string, disturb: () => Promise<unknown>): Promise<void> {
    const { length } = Deno.readTextFileSync(LOG);
    await disturb();
    await this.#untilActive();
    const log = Deno.readTextFileSync(LOG).slice(length);
    assert.doesNotMatch(log, /failed|stopped|restart/i, `a group was interrupted by ${what}`);
  }

  async #untilActive(): Promise<void> {
    await this.#untilSettled();
    await untilHealthy("a");
    await this.#untilServedBy("a");
    await eventually("a's own address is the first", () => listAddresses(VIP)[0]?.secondary);
  }

  #untilSettled(): Promise<void> {
    const isSettled = async () => (await attempt(this.#settled)).startsWith("exit 0:");
    return eventually("the manager has configured eth0", isSettled);
  }

  async #untilServedBy(host: "a" | "b"): Promise<void> {
    for (const address of ADDRESSES) {
      const request = ["timeout", "1", "bash", "-c", `cat </dev/tcp/${address}/80`];
      const isServed = async () =>
        (await run(this.#network.on("w", request))).stdout === `${host}\n`;
      await until(`${host} answers the client at ${address}`, isServed, { interval: 100 });
    }
  }
}
