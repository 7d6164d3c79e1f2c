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
import { openFrame, sealFrame } from "../../wire/frame.ts";
import type { SeededRandom } from "../ground/seeded_random.ts";
import type { Environment } from "../ground/environment.ts";
import { type Places, type Route, routesOf } from "./routes.ts";

/** A machine, as the network knows it. */
export interface Endpoint {
  readonly name: string;
  /** Its place among the nodes. */
  readonly index: number;
  /** A datagram comes in. */
  receive(link: number, frame: Frame): void;
}

/** Whom a network connects. Machines come after it is made. */
export interface NetworkWorld extends Environment {
  readonly machines: readonly Endpoint[];
}

/** How routes are at the moment. */
export interface Weather {
  readonly loss: number;
  readonly duplication: number;
  /** Milliseconds, least and most. */
  readonly delay: readonly [number, number];
}

/** Nothing gets lost, and packets are quick. */
const FINE: Weather = { loss: 0, duplication: 0, delay: [0.2, 1] };
const KEY = new Uint8Array(32).fill(7);
const KEYS = new Map([[1, KEY]]);

/** All links and replication paths between simulated machines. */
export class Network {
  readonly #world: NetworkWorld;
  readonly #chance: SeededRandom;
  readonly #machines: number;
  /** How many links each machine has. */
  readonly #own: readonly number[];
  readonly places: Places;
  /** By volume. */
  readonly #replication: ReadonlyMap<string, number>;
  /** By route: how many cuts it has. */
  readonly #cuts: Uint8Array;
  /** By route: 1 where only what is short passes. */
  readonly #narrow: Uint8Array;
  /** By route. */
  readonly #weather: Weather[];
  readonly #fine: Weather;
  /** No data pass between replicas, while heartbeats do, as they can go in pieces. */
  narrowReplication = false;

  /** @param fine the weather where nothing is wrong */
  constructor(world: NetworkWorld, chance: SeededRandom, fine: Weather = FINE) {
    this.#fine = fine;
    this.#world = world;
    this.#chance = chance;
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
    this.#weather = new Array<Weather>(count).fill(fine);
  }

  /** Path that a volume is replicated on. */
  replicationPath(volume: string): number {
    return this.#replication.get(volume)!;
  }

  /** The routes that patterns name together. */
  routes(patterns: readonly string[]): Route[] {
    const routes = new Map<number, Route>();
    for (const pattern of patterns) {
      for (const route of routesOf(pattern, this.places)) routes.set(this.#place(route), route);
    }
    return [...routes.values()];
  }

  /** Cuts routes; each cut has to be repaired once. */
  cut(routes: readonly Route[]): void {
    for (const route of routes) {
      const place = this.#place(route);
      this.#cuts[place] = Math.min(255, this.#cuts[place]! + 1);
    }
  }

  /** Repairs what was cut once; `all`: whatever cuts there are. */
  repair(routes: readonly Route[], all = false): void {
    for (const route of routes) {
      const place = this.#place(route);
      this.#cuts[place] = all ? 0 : Math.max(0, this.#cuts[place]! - 1);
    }
  }

  /** Only what is short passes on these routes, or everything again. */
  narrow(routes: readonly Route[], on: boolean): void {
    for (const route of routes) this.#narrow[this.#place(route)] = on ? 1 : 0;
  }

  /** Sets the weather on routes. */
  setWeather(routes: readonly Route[], weather: Weather): void {
    for (const route of routes) this.#weather[this.#place(route)] = weather;
  }

  /** It becomes fine where it still is as given. */
  clear(routes: readonly Route[], weather: Weather): void {
    for (const route of routes) {
      const place = this.#place(route);
      if (this.#weather[place] === weather) this.#weather[place] = this.#fine;
    }
  }

  /** Repairs everything, and the weather is fine. */
  heal(): void {
    this.#cuts.fill(0);
    this.#narrow.fill(0);
    this.#weather.fill(this.#fine);
  }

  /** Whether nothing is cut, and nothing gets lost. */
  get whole(): boolean {
    return this.#cuts.every((cuts) => cuts === 0) && this.#narrow.every((narrow) => narrow === 0) &&
      this.#weather.every(({ loss }) => loss === 0);
  }

  /** Whether every route either works well or is cut. */
  get isSteady(): boolean {
    return this.#narrow.every((narrow) => narrow === 0) &&
      this.#weather.every((weather) => weather === this.#fine);
  }

  /** Whether a packet passes now; `isLong`: one that needs the full width of the path. */
  isOpen(from: Endpoint, to: Endpoint, path: number, isLong = false): boolean {
    const place = this.#at(from.index, to.index, path);
    const isNarrow = this.narrowReplication || this.#narrow[place] === 1;
    return this.#cuts[place] === 0 && !(isLong && isNarrow);
  }

  /** How long a packet takes. */
  delay(from: Endpoint, to: Endpoint, path: number): number {
    const [least, most] = this.#weather[this.#at(from.index, to.index, path)]!.delay;
    // Most are quick: a long tail makes them overtake each other.
    const share = this.#chance.next();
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
    // Heartbeats name every group and replica.
    const isLong = frame.body.type === "HEARTBEAT";
    if (this.#cuts[place] !== 0 || (isLong && this.#narrow[place] === 1)) return;
    const { loss, duplication } = this.#weather[place]!;
    const copies = duplication > 0 && this.#chance.is(duplication) ? 2 : 1;
    for (let copy = 0; copy < copies; copy++) {
      if (loss > 0 && this.#chance.is(loss)) continue;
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

/** The link whose addresses a volume is replicated on; where there is none, a path of its own. */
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

/** A frame as it comes out of the codecs. */
function recode(frame: Frame): Frame {
  const opened = openFrame(KEYS, "simulated", sealFrame(1, KEY, "simulated", frame));
  if (opened.error !== undefined) throw new Error(`a frame cannot be decoded: ${opened.detail}`);
  return opened.frame;
}
