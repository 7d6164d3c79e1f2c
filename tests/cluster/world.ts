/**
 * A scripted simulation that runs the production cluster core, volume and group runner. The test
 * controls partitions and crashes, while a client writes continuously and the simulator's checkers
 * verify the guarantees. One seed determines the whole run.
 */
import type { ClusterEvent } from "../../src/protocol/events.ts";
import { type ClusterView, view } from "../../src/cluster/view.ts";
import type { Config } from "../../src/config/types.ts";
import { SeededRandom } from "../../src/sim/ground/seeded_random.ts";
import { Client } from "../../src/sim/client.ts";
import { History } from "../../src/sim/checks/history.ts";
import { DEFAULT_OPTIONS } from "../../src/sim/ground/options.ts";
import { RegisterWatch } from "../../src/sim/checks/register_watch.ts";
import { SplitBrainWatch } from "../../src/sim/checks/split_brain_watch.ts";
import { World as Simulated } from "../../src/sim/world.ts";
import { Conditions, ScriptedFences, ScriptedNetwork, type Wire } from "./devices.ts";
import { Node, withAddresses } from "./node.ts";

export interface WorldOptions {
  readonly seed?: number;
  readonly config: Config;
  /** Clocks run up to 10 % fast or slow. */
  readonly drift?: boolean;
  readonly wire?: Wire;
  /** Simulate guards, so that resources keep running after their agent has ended. */
  readonly guards?: boolean;
  /** `power`: both replicas may lose power together, and with it the unflushed writes. */
  readonly loses?: "nothing" | "power";
}

/** Disables the checks for lost writes, for tests in which an administrator discards data. */
class UncheckedSurvivors extends SplitBrainWatch {
  override promoted(): void {}
  override acknowledged(): void {}
}

export class World extends Conditions {
  readonly config: Config;
  readonly nodes = new Map<string, Node>();
  /** Writes to the volume `data` on whichever node serves it. */
  readonly client: Client;
  /** Allows several nodes to serve a group at once, for tests that expect a split brain. */
  allowsSplitBrain = false;
  /** Called after every event; throw to fail. */
  watch: (() => void) | null = null;
  readonly #world: Simulated;

  constructor(
    { config, seed = 1, drift = false, wire, guards = false, loses = "nothing" }: WorldOptions,
  ) {
    super();
    this.config = config;
    const { keepalive, deadtime, quorum: mode } = config.cluster;
    const options = {
      ...DEFAULT_OPTIONS,
      seed,
      keepalive,
      deadtime,
      mode,
      guards,
      think: 200,
      writes: 1,
    };
    const world = this.#world = new Simulated(options, config, new SeededRandom(seed), null);
    world.network = new ScriptedNetwork(world, this, wire);
    world.fences = new ScriptedFences(world, this);
    world.registers = new RegisterWatch(config.nodes.length, mode === "survivor");
    for (const name of ["data", ...config.volumes.map(({ name }) => name)]) {
      const isAsynchronous = config.volumes.some((it) => it.name === name && it.protocol === "A");
      world.histories.set(name, new History(isAsynchronous ? "failover" : loses));
    }
    world.onNote = (who, note) => this.node(who).notes.push(note);
    world.checkOneOwner = () => this.#checkOneOwner();
    for (const _ of config.nodes) this.#add(config, drift ? world.random.pick([0.9, 1.1]) : 1);
    this.client = new Client(world, world.random.fork(), "client", "data", [0, 1, 2, 3]);
    this.client.start();
  }

  /** From now on, tolerates diverging histories and the loss of the writes in one of them. */
  allowDataLoss(): void {
    this.#world.survivors = new UncheckedSurvivors(this.#world);
  }

  /** Adds a machine with this configuration, without starting its agent. */
  addNode(name: string, file: Config): void {
    this.#world.nodes.push(file.nodes.find((node) => node.name === name)!);
    this.#add(file, 1);
  }

  #add(file: Config, rate: number): void {
    const node = new Node(this.#world, this.nodes.size, rate, file);
    this.#world.machines.push(node);
    this.nodes.set(node.name, node);
  }

  /**
   * Copies a configuration file to these nodes. `live` means that it can be applied without a
   * restart.
   */
  copy(config: Config, names: readonly string[], live = true): void {
    for (const name of names) {
      this.node(name).file = config;
      const runs = this.node(name).state?.pushed.hash === config.hash;
      this.event(name, {
        type: "file",
        found: runs ? null : { config: withAddresses(config), live },
      });
    }
  }

  /** Returns the newest chosen version of a register, or 0 if no value has been chosen. */
  newest(register: string): number {
    return this.#world.registers.newest(register)?.version ?? 0;
  }

  get now(): number {
    return this.#world.now;
  }

  random(): number {
    return this.#world.random.next();
  }

  node(name: string): Node {
    return this.nodes.get(name)!;
  }

  view(name: string): ClusterView {
    const { state, now } = this.node(name);
    return view(state!, now);
  }

  /** Advances the simulation, calling `watch` after every event. */
  run(milliseconds: number): void {
    this.#world.schedule.run(this.now + milliseconds, () => {
      this.watch?.();
      return false;
    });
  }

  /**
   * Runs until the condition holds, and returns the elapsed time. Throws after `limit`
   * milliseconds.
   */
  until(what: string, is: () => boolean, limit: number): number {
    const start = this.now;
    while (!is()) {
      if (this.now - start >= limit) {
        throw new Error(`not within ${limit} ms: ${what}\n${this.recentEvents()}`);
      }
      this.run(5);
    }
    return this.now - start;
  }

  /** Formats the last logged events of every node, for the message of a failed test. */
  recentEvents(): string {
    return [...this.nodes.values()].map(({ name, notes }) =>
      notes.slice(-12).map(({ rule, text, known }) =>
        `${name}: ${rule}: ${text} ${JSON.stringify(known)}`
      ).join("\n")
    ).join("\n");
  }

  startAll(): void {
    for (const name of this.nodes.keys()) this.start(name);
  }

  start(name: string): void {
    this.node(name).shutdownDone = false;
    this.node(name).start();
  }

  /** Kills the agent as SIGKILL would. Its durable state is preserved. */
  crash(name: string): void {
    this.node(name).kill(false);
  }

  /**
   * Suspends the agent's threads. With `clockStops`, its clock stops too, as in a paused virtual
   * machine.
   */
  pause(name: string, milliseconds: number, clockStops = false): void {
    const node = this.node(name);
    if (clockStops) node.freeze(milliseconds);
    else node.hold([node.main, node.worker], milliseconds);
  }

  event(name: string, event: ClusterEvent): void {
    const node = this.node(name);
    node.onMain(() => {
      if (event.type !== "command") return node.agent!.dispatch(event);
      node.agent!.command(event.command, (error) => node.commands.set(event.id, error));
    });
  }

  /** Waits until the node reports a split brain, and then discards its data. */
  discard(name: string): void {
    const node = this.node(name);
    const isApart = () => node.plane?.state.peers[0]?.connection === "StandAlone";
    this.until(`${name} stands alone`, isApart, 25 * this.config.cluster.deadtime);
    node.agent!.volumes.get("data")!.order({ type: "operate", id: 0, what: "discard" });
  }

  /**
   * Returns the nodes that answer clients of a group. A node whose clock was stopped is excluded,
   * because that case is a documented limit.
   */
  serving(group = "web"): string[] {
    return this.#world.machines.filter((node) => node.holdsAddress(group) && !node.stale)
      .map(({ name }) => name);
  }

  #checkOneOwner(): void {
    for (const { name } of this.allowsSplitBrain ? [] : this.config.groups) {
      const serving = this.serving(name);
      if (serving.length < 2) continue;
      throw new Error(
        `${serving.join(" and ")} both serve ${name} at ${this.now}\n${this.recentEvents()}`,
      );
    }
  }

  /** Returns the node that has the group's address and whose core shows it as running, or null. */
  owner(group = "web"): string | null {
    const [name] = this.serving(group);
    if (name === undefined) return null;
    const { phase, heldStopReason } = this.node(name).state?.groups.get(group) ?? {};
    return phase === "running" || heldStopReason ? name : null;
  }
}
