/**
 * The simulated cluster on which a transcript runs. It uses the production cores without any
 * randomness, and records every observable event as a line of text.
 */
import type { LogEvent } from "../../src/protocol/messages.ts";
import { type Config, devicesOf } from "../../src/config/types.ts";
import type { Agent } from "../../src/sim/machine/agent.ts";
import { SeededRandom } from "../../src/sim/ground/seeded_random.ts";
import type { DataPlane } from "../../src/sim/machine/data_plane.ts";
import type { Disk } from "../../src/sim/hardware/disk.ts";
import { Fences } from "../../src/sim/machine/fences.ts";
import { History } from "../../src/sim/checks/history.ts";
import { Machine } from "../../src/sim/machine/machine.ts";
import { Network } from "../../src/sim/hardware/network.ts";
import { drawOptions, type Options } from "../../src/sim/ground/options.ts";
import { RegisterWatch } from "../../src/sim/checks/register_watch.ts";
import { createReplica } from "../../src/sim/hardware/replica.ts";
import { World } from "../../src/sim/world.ts";

/**
 * A generator that always returns the middle of the range, except that seeds and IDs are distinct.
 */
class Middle extends SeededRandom {
  #seeds = 0;

  constructor() {
    super(0);
  }

  override next(): number {
    return 0.5;
  }

  override below(n: number): number {
    return n < 2 ** 24 ? Math.floor(n / 2) : ++this.#seeds * 7919;
  }

  override fork(): SeededRandom {
    return this;
  }
}

/** The output lines of a transcript. */
class Lines {
  shown: string[] = [];
  level: LogEvent["level"] = "info";
  readonly #ids = new Map<string, string>();

  /** Random ids become `#1`, `#2` … in order of appearance. */
  push(line: string): void {
    const rounded = line.replace(/\b\d{3,}(?= ms\b)/g, (time) => `${roundTime(Number(time))}`);
    this.shown.push(rounded.replace(/\b[0-9a-f]{16}\b/g, (id) => {
      const name = this.#ids.get(id) ?? `#${this.#ids.size + 1}`;
      this.#ids.set(id, name);
      return name;
    }));
  }
}

/** The default volume for client requests. */
export const VOLUME = "data";
const LEVELS: readonly LogEvent["level"][] = ["debug", "info", "warning", "error"];
const RULE_WIDTH = 16;
/** The milliseconds that a fence device needs to power off a machine. */
const SWITCHING = 200;

/**
 * Formats the facts of an event. Times are rounded to 100 ms, so that one extra message does not
 * change a transcript.
 */
function formatKnown(known: LogEvent["known"]): string {
  const words = Object.entries(known).map(([key, value]) =>
    `${key}=${typeof value === "number" && /Ms\b/.test(key) ? roundTime(value) : value}`
  );
  return words.length === 0 ? "" : ` {${words.join(", ")}}`;
}

function roundTime(milliseconds: number): number {
  return milliseconds < 0 ? milliseconds : Math.round(milliseconds / 100) * 100;
}

/** How a machine's fence device responds to a request. */
export type SwitchState = "works" | "fails" | "hangs";

/** Fence devices that the transcript controls. A fenced machine stays off until it is started. */
class Switches extends Fences {
  readonly #stage: World;
  readonly states = new Map<string, SwitchState>();

  constructor(stage: World) {
    super(stage);
    this.#stage = stage;
  }

  override fence(agent: Agent, node: string, attempt: number): void {
    const state = this.states.get(node) ?? "works";
    const confirmed = state === "works";
    const detail = confirmed
      ? "the node was powered off"
      : state === "fails"
      ? "the fence device reports an error"
      : "the fence device does not respond";
    const methods = this.#stage.config.nodes.find(({ name }) => name === node)!.fence;
    const timeout = methods.flatMap(devicesOf).reduce((sum, device) => sum + device.timeout, 0);
    this.#stage.schedule.after(state === "hangs" ? timeout : SWITCHING, () => {
      const target = this.#stage.machine(node);
      if (confirmed && target.agent !== null) target.kill(true);
      const { machine } = agent;
      if (machine.agent !== agent) return;
      machine.onMain(() => agent.dispatch({ type: "fenced", node, attempt, confirmed, detail }));
    });
  }
}

/** A simulated cluster that records its events as lines of a transcript. */
export class Stage extends World {
  readonly lines = new Lines();
  readonly switches = new Switches(this);
  readonly #width: number;
  #forced = false;
  /** For each group, the nodes that have its address, and when it last became unavailable. */
  readonly #answers = new Map<string, { where: string; silentSince: number }>();

  /** @param rates the speed of each node's clock, in configuration order; the default is 1 */
  constructor(config: Config, extra: Partial<Options> = {}, rates: readonly number[] = []) {
    const options = optionsFor(config, extra);
    super(options, config, new Middle(), null);
    this.network = new Network(this, this.random, { loss: 0, duplication: 0, delay: [1, 1] });
    for (const { name } of config.volumes) {
      this.histories.set(name, new History(options.volatileCache ? "power" : "nothing"));
    }
    this.registers = new RegisterWatch(config.nodes.length, this.#apart);
    this.fences = this.switches;
    this.nodes.forEach(({ name }, index) => {
      const disks = new Map<string, Disk>();
      for (const volume of config.volumes) {
        if (!volume.replicas.some(({ node }) => node === name)) continue;
        const { volatileCache } = options;
        const disk = createReplica(volume, name, disks.size + 1, false, volatileCache, this.random);
        disks.set(volume.name, disk);
      }
      this.machines.push(new Machine(this, index, rates[index] ?? 1, disks));
    });
    this.#width = Math.max("clients".length, ...this.nodes.map(({ name }) => name.length));
    for (const { name } of config.groups) this.#answers.set(name, { where: "", silentSince: 0 });
  }

  override say(who: string, text: () => string): void {
    const [, mark, rest] = /^\[([\w-]+)\] (.*)$/.exec(text()) ?? [];
    if (mark !== undefined) this.line(who, mark, rest!);
    else this.line(who, "", text().replace(/^--- /, ""));
  }

  override note(who: string, note: LogEvent): void {
    this.onNote(who, note);
    const { level, rule, group, text, known } = note;
    if (LEVELS.indexOf(level) < LEVELS.indexOf(this.lines.level)) return;
    const about = group === undefined || text.includes(group) ? "" : `${group}: `;
    const urgency = level === "error" ? "ERROR " : "";
    this.line(who, rule, `${urgency}${about}${text}${formatKnown(known)}`);
  }

  /** Adds an output line with the current time. */
  line(who: string, rule: string, text: string): void {
    const time = (this.now / 1000).toFixed(1).padStart(6);
    const word = rule === "" ? "" : `${rule.padEnd(RULE_WIDTH)}  `;
    this.lines.push(`${time}  ${who.padEnd(this.#width)}  ${word}${text}`);
  }

  /** Skips the check in survivor mode, which allows two owners during a partition. */
  override checkOneOwner(): void {
    if (!this.#apart) super.checkOneOwner();
  }

  get #apart(): boolean {
    return this.config.cluster.quorum === "survivor";
  }

  /** Tolerates lost writes from now on, because a forced promotion may discard them. */
  allowDataLoss(): void {
    this.#forced = true;
    for (const name of this.histories.keys()) this.histories.set(name, new History("failover"));
  }

  /**
   * Checks that the clients' results are consistent with a single disk. This is skipped in survivor
   * mode and after a forced promotion.
   */
  checkHistories(): void {
    if (this.#apart || this.#forced) return;
    for (const history of this.histories.values()) history.check();
  }

  /** Runs for the given time or until `stop` returns true. Returns whether `stop` ended the run. */
  pass(milliseconds: number, stop: () => boolean = () => false): boolean {
    let stopped = stop();
    if (!stopped) {
      this.schedule.run(this.now + milliseconds, () => {
        this.#watchAddresses();
        return stopped = stop();
      });
    }
    return stopped;
  }

  /** Returns the nodes that have the group's address, or an empty string. */
  answersAt(group: string): string {
    return this.machines.filter((each) => each.holdsAddress(group)).map(({ name }) => name)
      .join(" and ");
  }

  /** Logs each change in a group's availability to clients. */
  #watchAddresses(): void {
    for (const [group, seen] of this.#answers) {
      const where = this.answersAt(group);
      if (where === seen.where) continue;
      if (where === "") {
        this.line("clients", "", `${group} is unavailable`);
        seen.silentSince = this.now;
      } else {
        const silent = seen.where === "" ? roundTime(this.now - seen.silentSince) / 1000 : 0;
        const after = seen.where === "" ? ` after ${silent.toFixed(1)} s` : "";
        this.line("clients", "", `${group} is available on ${where}${after}`);
      }
      seen.where = where;
    }
  }

  /**
   * Returns the data plane that serves a volume, preferring the node with the group's address, or
   * null.
   */
  serving(volume: string): DataPlane | null {
    const planes = this.machines.flatMap(({ agent }) => agent?.volumes.get(volume)?.plane ?? [])
      .filter(({ serving }) => serving);
    return planes.find(({ machine }) => this.machine(machine.name).holdsAddress("web")) ??
      planes[0] ?? null;
  }

  /** Returns and clears the lines recorded since the last call. */
  take(): string[] {
    const { shown } = this.lines;
    this.lines.shown = [];
    return shown;
  }
}

function optionsFor(config: Config, extra: Partial<Options>): Options {
  const { keepalive, deadtime } = config.cluster;
  const volume = config.volumes[0];
  return {
    ...drawOptions(1, 0),
    spare: false,
    lateDisks: 0,
    keepalive,
    deadtime,
    runners: config.nodes.filter(({ witness }) => !witness).length,
    witnesses: config.nodes.filter(({ witness }) => witness).length,
    links: Math.max(...config.nodes.map(({ links }) => links.length)),
    blocks: (volume?.size ?? 4096) / 4096,
    protocol: volume?.protocol ?? "C",
    volatileCache: false,
    soleBoot: volume?.soleBoot ?? false,
    afterPowerLoss: volume?.afterPowerLoss ?? "wait",
    drift: 0,
    power: extra.volatileCache === true ? "many" : "none",
    codecs: true,
    ...extra,
  };
}
