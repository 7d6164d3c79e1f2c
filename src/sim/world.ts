/** The state that all parts of a simulated world share: time, randomness, machines and checkers. */
import type { LogEvent } from "../protocol/messages.ts";
import type { Config, NodeConfig } from "../config/types.ts";
import { InSyncWatch } from "./checks/in_sync_watch.ts";
import { ConsensusWatch } from "./checks/consensus_watch.ts";
import { Harms } from "./checks/harms.ts";
import type { History } from "./checks/history.ts";
import { OrderWatch } from "./checks/order_watch.ts";
import { PairWatch } from "./checks/pair_watch.ts";
import { RegisterClients } from "./checks/register_clients.ts";
import type { RegisterWatch } from "./checks/register_watch.ts";
import { ReplicaWatch } from "./checks/replica_watch.ts";
import { checkResourcesRunOnce } from "./checks/resource_watch.ts";
import { checkStaysOnPrimary } from "./checks/role_watch.ts";
import type { Guest } from "./machine/guests.ts";
import type { SplitBrainWatch } from "./checks/split_brain_watch.ts";
import { SeededRandom } from "./ground/seeded_random.ts";
import { fileOf, variantsOf } from "./ground/configuration.ts";
import type { Options } from "./ground/options.ts";
import { Schedule } from "./ground/schedule.ts";
import { Violation } from "./ground/violation.ts";
import type { Network } from "./hardware/network.ts";
import type { DataPlane } from "./machine/data_plane.ts";
import type { Fences } from "./machine/fences.ts";
import type { Machine } from "./machine/machine.ts";
import { SharingWatch } from "./checks/sharing_watch.ts";
import { SnapshotWatch } from "./checks/snapshot_watch.ts";
import { IntegrityWatch } from "./checks/integrity_watch.ts";

/** Matches the traces of a missing or unformatted value in a logged event. */
const MEANINGLESS = /\bundefined\b|\bNaN\b|\[object /;

/** Receives one line of the timeline. */
export type Trace = (line: string) => void;

/**
 * A simulated cluster with its checkers. `buildWorld` sets the fields that the constructor does
 * not.
 */
export class World {
  readonly schedule = new Schedule();
  readonly options: Options;
  readonly config: Config;
  /** The initial configuration, and the alternatives that an administrator may replace it with. */
  readonly variants: Config[];
  /** The file that the operator wrote last. It differs from `config` only in a world with a layout. */
  file: Config;
  /** The names of the groups in all variants. */
  readonly groupNames: Set<string>;
  /** The nodes of all variants, beginning with those of `config`. */
  readonly nodes: NodeConfig[];
  readonly machines: Machine[] = [];
  /** The shared random stream, which is used for latencies and similar details. */
  readonly random: SeededRandom;
  readonly trace: Trace | null;
  network!: Network;
  /** The requests that the clients of each volume have made. */
  readonly histories = new Map<string, History>();
  registers!: RegisterWatch;
  readonly inSync = new InSyncWatch(this);
  readonly order = new OrderWatch(this);
  readonly registerClients = new RegisterClients();
  readonly consensus: ConsensusWatch = new ConsensusWatch(
    this,
    this.registerClients,
    this.inSync,
    this.order,
  );
  readonly replicas: ReplicaWatch;
  readonly sharing: SharingWatch = new SharingWatch(this);
  readonly snapshots: SnapshotWatch = new SnapshotWatch(this);
  readonly integrity: IntegrityWatch = new IntegrityWatch(this);
  readonly pair: PairWatch = new PairWatch(this);
  fences!: Fences;
  /**
   * The checker of the weaker guarantees if a split brain is permitted, or null if all guarantees
   * apply.
   */
  survivors: SplitBrainWatch | null = null;
  /** The number of group starts on all nodes. */
  starts = 0;
  /** The number of starts that adopted resources from a previous agent. */
  adoptions = 0;
  /** The virtual machines, by group. */
  readonly guests = new Map<string, Guest>();
  /** The machine whose uplink has failed in a healthy cluster, if no other fault has followed. */
  severedAlone: Machine | null = null;
  readonly harms: Harms = new Harms(this);
  /** The rule names of all events logged so far. */
  readonly rules = new Set<string>();
  /**
   * The node and epoch of each group's start with the highest epoch. It is kept only in worlds with
   * guards.
   */
  readonly newestStarts = new Map<string, { readonly node: string; readonly epoch: number }>();
  /** Called for every PREPARE that a machine sends. */
  onPrepare: (who: string) => void = () => {};
  /** Called for every event that a core or a volume logs. */
  onNote: (who: string, note: LogEvent) => void = () => {};
  /** If set, it is called for every line of the timeline other than logged events. */
  onSaid: ((who: string, text: string) => void) | null = null;

  constructor(options: Options, config: Config, random: SeededRandom, trace: Trace | null) {
    this.options = options;
    this.config = config;
    this.variants = variantsOf(config, options);
    this.file = this.variants[0]!;
    this.groupNames = new Set(config.groups.map(({ name }) => name));
    this.replicas = new ReplicaWatch(this, this.inSync, this.sharing, this.integrity);
    const named = new Map(
      this.variants.flatMap(({ nodes }) => nodes).map((node) => [node.name, node]),
    );
    this.nodes = [...named.values()];
    this.random = random;
    this.trace = trace;
  }

  /** The simulated time in milliseconds. */
  get now(): number {
    return this.schedule.now;
  }

  /** The operator writes a file with this layout. Returns its index among the variants. */
  write(layout: string): number {
    const known = this.variants.find(({ hash }) => hash === layout);
    this.file = known ?? fileOf(this.config, layout, this.options);
    if (known === undefined) this.variants.push(this.file);
    for (const { name } of this.file.groups) this.groupNames.add(name);
    return this.variants.indexOf(this.file);
  }

  /** Returns the reads and writes that the clients of a volume have observed. */
  history(volume: string): History {
    return this.histories.get(volume)!;
  }

  machine(name: string): Machine {
    const machine = this.machines.find((each) => each.name === name);
    if (machine === undefined) throw new Error(`there is no machine named ${name}`);
    return machine;
  }

  /** Returns the data plane of a volume on a node, or null if the volume is not open there. */
  planeOf(node: string, volume: string): DataPlane | null {
    return this.machine(node).agent?.volumes.get(volume)?.plane ?? null;
  }

  /** Adds a line to the timeline. `text` is evaluated only if the timeline is being recorded. */
  say(who: string, text: () => string): void {
    this.onSaid?.(who, text());
    if (this.trace !== null) this.#trace(who, text());
  }

  #trace(who: string, text: string): void {
    this.trace?.(`${this.now.toFixed(1).padStart(10)}  ${who.padEnd(4)}  ${text}`);
  }

  /** Passes an event that a core or a volume has logged to the checkers and the timeline. */
  note(who: string, note: LogEvent): void {
    if (note.rule === "start") this.starts++;
    checkExplained(who, note);
    this.rules.add(note.rule);
    if (this.options.lasting) this.pair.noted(who, note);
    if (note.rule === "makes-room") checkStaysOnPrimary(this, who, note.group!);
    if (note.rule === "reunion" && note.group !== undefined) this.survivors?.reunited(note.group);
    this.onNote(who, note);
    if (this.trace === null) return;
    const known = Object.entries(note.known).map(([key, value]) => `${key}=${value}`).join(" ");
    this.#trace(who, `[${note.rule}] ${note.text} {${known}}`);
  }

  /**
   * Checks after every change that at most one machine holds each group's address (P3). A machine
   * whose clock was stopped is exempt for one lease period, because it cannot know that its lease
   * has expired.
   */
  checkOneOwner(): void {
    if (this.variants.length > 1 && this.options.layout !== "" && this.survivors === null) {
      checkResourcesRunOnce(this);
    }
    for (const name of this.groupNames) {
      let first: Machine | null = null;
      let double = false;
      for (const machine of this.machines) {
        const answers = machine.holdsAddress(name) || machine.guards.runsOn(name);
        if (!answers || machine.stale) continue;
        if (first !== null && this.survivors !== null) {
          double = true;
          this.survivors.double(name);
        } else if (first !== null) {
          throw new Violation(
            "P3",
            `${first.name} and ${machine.name} both hold the virtual IP address of ${name} at ` +
              `${this.now.toFixed(1)} ms`,
          );
        }
        first = machine;
      }
      if (!double) this.survivors?.single(name);
    }
  }
}

/** Checks that an event has a text, and contains no values such as `undefined` or `NaN` (P6). */
function checkExplained(who: string, { rule, text, known }: LogEvent): void {
  const words = [rule, text, ...Object.entries(known).flat()].map(String);
  if (text !== "" && !words.some((word) => MEANINGLESS.test(word))) return;
  throw new Violation(
    "P6",
    `${who} logs a malformed event: [${rule}] ${text} ${JSON.stringify(known)}`,
  );
}
