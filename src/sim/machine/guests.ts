/**
 * Simulated virtual machines, and the checker of invariant V6: a guest runs on one node at a time,
 * and never continues on a disk that has changed since its memory was copied.
 *
 * A guest counts its writes both in its memory and on its disk. The disk is ideal shared storage
 * without fencing, so that only the cluster core and the guard protect it.
 */
import type { MigrationEffect } from "../../protocol/migration.ts";
import { Violation } from "../ground/violation.ts";
import type { Core, Host } from "./host.ts";
import type { SimulatedResource } from "./simulated_resource.ts";

/** The parts of the simulated machine that a guest uses. */
export interface GuestHost extends Host {
  readonly bootId: string;
  readonly guards: { permits(group: string): boolean };
}

/** A QEMU process. It outlives the agent, but not the boot. */
interface Domain {
  readonly host: GuestHost;
  readonly bootId: string;
  memory: number;
  state: "running" | "leaving" | "arrived";
}

/** Durations in milliseconds. */
const TIME = { write: 5, command: 10, copy: 150, confirm: 30 } as const;

/** The guest of one group, with its copies on all machines. */
export class Guest {
  /** The step at which every migration fails. After `confirm`, the target has a complete copy. */
  failsAt: "prepare" | "copy" | "confirm" | "never-converges" | null = null;
  boots = 0;
  /** How long `virsh` takes to exit after a successful migration, in milliseconds. */
  answerDelay = 0;
  /** The number of writes on the disk. */
  disk = 0;
  readonly #group: string;
  readonly #domains = new Map<string, Domain>();
  /** By node: the agent that has attached the disk for an arrival, and its machine. */
  readonly #prepared = new Map<string, { host: GuestHost; agent: Core }>();
  readonly #accepted = new Set<Core | null>();
  readonly #cancelled = new Set<string>();
  readonly #died = new Map<Core | null, () => void>();

  constructor(group: string) {
    this.#group = group;
  }

  /** The nodes that have a QEMU process, paused or not. */
  get copies(): string[] {
    return [...this.#domains.keys()].filter((node) => this.#domainOn(node));
  }

  /** The nodes on which the guest executes. */
  get runsOn(): string[] {
    return this.copies.filter((node) => this.#executes(this.#domainOn(node)!));
  }

  /** Kills QEMU on a node. The agent notices if it has started that process. */
  destroy(node: string): void {
    const host = this.#domainOn(node)?.host;
    this.#domains.delete(node);
    host?.onMain(() => this.#died.get(host.agent)?.());
  }

  /** The `vm` resource of one agent. */
  partOn(host: GuestHost, died: (reason: string) => void): SimulatedResource {
    return {
      run: (action, finish) => {
        this.#later(host, () => {
          if (action === "start") {
            this.#start(host);
            this.#died.set(host.agent, () => died("QEMU has exited"));
          } else if (action !== "monitor") this.#domains.delete(host.name);
          finish({});
        });
        return () => {};
      },
    };
  }

  /** Carries out an order of the core. */
  carryOut(host: GuestHost, effect: MigrationEffect): void {
    const agent = host.agent!;
    const answer = (error?: string) => {
      if (host.agent !== agent) return;
      this.#later(host, () => agent.dispatch(error === undefined ? effect : { ...effect, error }));
    };
    if (effect.action === "send") return this.#copy(this.#domainOn(host.name), effect, answer);
    if (effect.action === "cancel") return void this.#cancelled.add(effect.id);
    if (effect.action === "accept") return void this.#accepted.add(agent);
    this.#accepted.delete(agent);
    this.#domains.delete(host.name);
    this.#prepared.delete(host.name);
    if (effect.action === "prepare") this.#prepared.set(host.name, { host, agent });
    answer(effect.action === this.failsAt ? "libvirt does not answer" : undefined);
  }

  #start(host: GuestHost): void {
    let domain = this.#domainOn(host.name);
    const isAccepted = this.#accepted.delete(host.agent);
    if (domain !== undefined && domain.state !== "arrived") return;
    if (domain === undefined || !isAccepted) {
      this.boots++;
      domain = { host, bootId: host.bootId, memory: this.disk, state: "running" };
      this.#domains.set(host.name, domain);
    }
    domain.state = "running";
    this.#write(domain);
  }

  #write(domain: Domain): void {
    const { name, world } = domain.host;
    if (this.#domainOn(name) !== domain) return;
    world.schedule.after(TIME.write, () => this.#write(domain));
    if (!this.#executes(domain)) return;
    const guest = `at ${world.now.toFixed(1)} ms, the guest of ${this.#group}`;
    const { runsOn } = this;
    if (runsOn.length > 1) throw new Violation("V6", `${guest} runs on ${runsOn.join(" and ")}`);
    if (domain.memory !== this.disk) {
      throw new Violation("V6", `${guest} continues on ${name} with stale memory`);
    }
    domain.memory = ++this.disk;
  }

  /** libvirt continues a migration without the agent, over a network of its own. */
  #copy(
    source: Domain | undefined,
    order: { readonly id: string; readonly to: string },
    answer: (error?: string) => void,
  ): void {
    if (source === undefined) return answer("the guest is not running");
    const { name, world: { schedule } } = source.host;
    schedule.after(TIME.copy, () => {
      const { host, agent } = this.#prepared.get(order.to) ?? {};
      const isBroken = this.failsAt === "copy" || this.#cancelled.has(order.id) ||
        this.#domainOn(name) !== source || this.#domainOn(order.to) !== undefined;
      if (isBroken || host === undefined || host.agent !== agent) return answer("the copy failed");
      if (this.failsAt === "never-converges" || !this.#executes(source)) {
        return this.#copy(source, order, answer);
      }
      const copy: Domain = { host, bootId: host.bootId, memory: source.memory, state: "arrived" };
      this.#domains.set(order.to, copy);
      source.state = "leaving";
      schedule.after(TIME.confirm, () => {
        source.state = "running";
        const isIntact = this.#domainOn(order.to) === copy && this.#domainOn(name) === source;
        if (this.failsAt === "confirm" || !isIntact) return answer("the target did not confirm");
        this.destroy(name);
        schedule.after(this.answerDelay, () => answer());
      });
    });
  }

  #executes({ state, host }: Domain): boolean {
    return state === "running" && host.guards.permits(this.#group);
  }

  #domainOn(node: string): Domain | undefined {
    const domain = this.#domains.get(node);
    return domain?.bootId === domain?.host.bootId ? domain : undefined;
  }

  #later(host: GuestHost, action: () => void): void {
    const { agent } = host;
    host.world.schedule.after(TIME.command, () => {
      if (host.agent === agent) host.onMain(action);
    });
  }
}
