/**
 * The network between machines: heartbeat links and replication paths. Each direction of each path
 * between two machines can be cut separately, and has its own rates of loss, duplication and delay,
 * which also reorders datagrams.
 *
 * The simulated hardware does not depend on the software that runs on it. This folder also contains
 * the connections between replicas (`stream.ts`) and their disks (`disk.ts`, `replica.ts`).
 *
 * @module
 */
import type { Frame } from "../../protocol/messages.ts";
import type { Config, VolumeConfig } from "../../config/types.ts";
import { openFrame, signFrame } from "../../wire/frame.ts";
import type { SeededRandom } from "../ground/seeded_random.ts";
import type { Environment } from "../ground/environment.ts";
import { type Route, routesOf, type Topology } from "./routes.ts";

/** The interface through which the network delivers datagrams to a machine. */
export interface Endpoint {
  readonly name: string;
  /** The machine's index in the list of nodes. */
  readonly index: number;
  /** Delivers a datagram to the machine. */
  receive(link: number, frame: Frame): void;
}

/**
 * The part of a world that the network uses. The machines are added after the network is created.
 */
export interface NetworkWorld extends Environment {
  readonly machines: readonly Endpoint[];
}

/** The loss, duplication and delay of a route. */
export interface RouteConditions {
  readonly loss: number;
  readonly duplication: number;
  /** The minimum and maximum delay, in milliseconds. */
  readonly delay: readonly [number, number];
}

/** The conditions of a healthy route. */
const HEALTHY: RouteConditions = { loss: 0, duplication: 0, delay: [0.2, 1] };
const KEY = new Uint8Array(32).fill(7);
const KEYS = new Map([[1, KEY]]);

/** All links and replication paths between simulated machines. */
export class Network {
  readonly #world: NetworkWorld;
  readonly #random: SeededRandom;
  readonly #machines: number;
  /** How many links each machine has. */
  readonly #own: readonly number[];
  readonly places: Topology;
  /** The index of the path that carries each volume's replication. */
  readonly #replication: ReadonlyMap<string, number>;
  /** The number of active cuts on each route. */
  readonly #cuts: Uint8Array;
  /** Holds 1 for each route that drops long packets. */
  readonly #narrow: Uint8Array;
  /** The current conditions of each route. */
  readonly #conditions: RouteConditions[];
  readonly #fine: RouteConditions;
  /**
   * Drops all replication frames that carry data. Heartbeats still pass, because they can be
   * fragmented.
   */
  narrowReplication = false;

  /** @param fine the conditions of routes without a fault */
  constructor(world: NetworkWorld, random: SeededRandom, fine: RouteConditions = HEALTHY) {
    this.#fine = fine;
    this.#world = world;
    this.#random = random;
    const { nodes, config: { volumes } } = world;
    this.#machines = nodes.length;
    this.#own = nodes.map(({ links }) => links.length);
    const links = Math.max(...this.#own);
    this.#replication = new Map(
      volumes.map((volume) => [volume.name, replicationPath(world.config, volume, links)]),
    );
    const replication = [...new Set(this.#replication.values())];
    this.places = {
      nodes: nodes.map(({ name }) => name),
      links: links,
      paths: Math.max(links, ...replication.map((path) => path + 1)),
      replication,
    };
    const count = this.#machines * this.#machines * this.places.paths;
    this.#cuts = new Uint8Array(count);
    this.#narrow = new Uint8Array(count);
    this.#conditions = new Array<RouteConditions>(count).fill(fine);
  }

  /** Returns the network path that carries a volume's replication traffic. */
  replicationPath(volume: string): number {
    return this.#replication.get(volume)!;
  }

  /** Returns the routes that match any of the patterns. */
  routes(patterns: readonly string[]): Route[] {
    const routes = new Map<number, Route>();
    for (const pattern of patterns) {
      for (const route of routesOf(pattern, this.places)) routes.set(this.#place(route), route);
    }
    return [...routes.values()];
  }

  /** Cuts routes. Cuts are counted, so each needs its own repair. */
  cut(routes: readonly Route[]): void {
    for (const route of routes) {
      const place = this.#place(route);
      this.#cuts[place] = Math.min(255, this.#cuts[place]! + 1);
    }
  }

  /** Removes one cut from each route or, with `all`, every cut. */
  repair(routes: readonly Route[], all = false): void {
    for (const route of routes) {
      const place = this.#place(route);
      this.#cuts[place] = all ? 0 : Math.max(0, this.#cuts[place]! - 1);
    }
  }

  /** Sets whether these routes drop long packets. */
  narrow(routes: readonly Route[], on: boolean): void {
    for (const route of routes) this.#narrow[this.#place(route)] = on ? 1 : 0;
  }

  setConditions(routes: readonly Route[], weather: RouteConditions): void {
    for (const route of routes) this.#conditions[this.#place(route)] = weather;
  }

  /** Restores normal conditions on these routes, except where a later fault has changed them. */
  clear(routes: readonly Route[], weather: RouteConditions): void {
    for (const route of routes) {
      const place = this.#place(route);
      if (this.#conditions[place] === weather) this.#conditions[place] = this.#fine;
    }
  }

  /** Repairs all routes. */
  heal(): void {
    this.#cuts.fill(0);
    this.#narrow.fill(0);
    this.#conditions.fill(this.#fine);
  }

  /** True if no route is cut or drops packets. */
  get isIntact(): boolean {
    return this.#cuts.every((cuts) => cuts === 0) && this.#narrow.every((narrow) => narrow === 0) &&
      this.#conditions.every(({ loss }) => loss === 0);
  }

  /** Whether every route either works well or is cut. */
  get isSteady(): boolean {
    return this.#narrow.every((narrow) => narrow === 0) &&
      this.#conditions.every((weather) => weather === this.#fine);
  }

  /** Whether a packet would pass now. `isLong` means that it needs the full MTU. */
  isOpen(from: Endpoint, to: Endpoint, path: number, isLong = false): boolean {
    const place = this.#at(from.index, to.index, path);
    const isNarrow = this.narrowReplication || this.#narrow[place] === 1;
    return this.#cuts[place] === 0 && !(isLong && isNarrow);
  }

  /** How long a packet takes. */
  delay(from: Endpoint, to: Endpoint, path: number): number {
    const [least, most] = this.#conditions[this.#at(from.index, to.index, path)]!.delay;
    // Most delays are short, and the occasional long one reorders packets.
    const share = this.#random.next();
    return least + (most - least) * share * share;
  }

  /** Sends a frame to one machine or to all (`*`), on every link. */
  send(from: Endpoint, to: string, frame: Frame): void {
    const passed = this.#world.options.codecs ? recode(frame) : frame;
    for (const machine of this.#world.machines) {
      if (machine === from || (to !== "*" && machine.name !== to)) continue;
      const shared = Math.min(this.#own[from.index]!, this.#own[machine.index]!);
      for (let link = 0; link < shared; link++) this.#sendOn(from, machine, link, passed);
    }
  }

  #sendOn(from: Endpoint, to: Endpoint, link: number, frame: Frame): void {
    const place = this.#at(from.index, to.index, link);
    // Heartbeats count as long, because they list every group and replica.
    const isLong = frame.body.type === "HEARTBEAT";
    if (this.#cuts[place] !== 0 || (isLong && this.#narrow[place] === 1)) return;
    const { loss, duplication } = this.#conditions[place]!;
    const copies = duplication > 0 && this.#random.is(duplication) ? 2 : 1;
    for (let copy = 0; copy < copies; copy++) {
      if (loss > 0 && this.#random.is(loss)) continue;
      this.#world.schedule.after(this.delay(from, to, link), () => to.receive(link, frame));
    }
  }

  #place({ from, to, path }: Route): number {
    return this.#at(from, to, path);
  }

  #at(from: number, to: number, path: number): number {
    return (from * this.#machines + to) * this.places.paths + path;
  }
}

/**
 * Returns the index of the link whose addresses the volume's replicas use, or otherwise that of the
 * separate replication path.
 */
function replicationPath({ nodes }: Config, { replicas }: VolumeConfig, links: number): number {
  for (let link = 0; link < links; link++) {
    const same = replicas.every(({ node, host }) => {
      const found = nodes.find(({ name }) => name === node)?.links[link];
      return found !== undefined && !("device" in found) && found.host === host;
    });
    if (same) return link;
  }
  return links;
}

/** Encodes and decodes a frame with the production codecs. */
function recode(frame: Frame): Frame {
  const opened = openFrame(KEYS, "simulated", signFrame(1, KEY, "simulated", frame));
  if (opened.error !== undefined) throw new Error(`a frame cannot be decoded: ${opened.detail}`);
  return opened.frame;
}
