/** Prevents stray copies with the start gates, and periodically looks for those that exist anyway. */
import { resolve } from "node:path";
import { errorMessage } from "../../base/errors.ts";
import type { Config } from "../../config/types.ts";
import { runningMs } from "../../os/process/running_time.ts";
import type { LogEvent } from "../../protocol/messages.ts";
import type { GroupRunner } from "../../resource/runner/group_runner.ts";
import {
  gatedUnitOf,
  installedGates,
  removeGates,
  setPermit,
} from "../../resource/systemd/start_gate.ts";
import { hasSystemd } from "../../resource/systemd/systemctl.ts";
import type { Leftovers } from "./leftovers.ts";
import { GateRecord } from "../../resource/systemd/gate_record.ts";
import type { GroupStatus } from "../../status/types.ts";

/** The pause between two searches, in milliseconds and as a multiple of the duration of a search. */
const PAUSE = { least: 10_000, most: 120_000, searches: 30 } as const;

/** See {@linkcode StrayWatch.warnings}. */
export type StrayWarnings = Pick<
  GroupStatus,
  "hiddenFiles" | "hiddenMail" | "missingGates" | "searchFailure"
>;

interface Watched {
  readonly runner: GroupRunner;
  readonly leftovers: Leftovers;
}

/** Watches all groups for which this node is a candidate. */
export class StrayWatch {
  readonly #node: string;
  readonly #owner: string;
  readonly #groups: ReadonlyMap<string, Watched>;
  readonly #note: (note: LogEvent) => void;
  readonly #record: GateRecord;
  /** The units of each group that can have a gate on this node. */
  #units = new Map<string, string[]>();
  #recording: Promise<void> | undefined;
  #inMaintenance = false;
  #gateWork = Promise.resolve();
  #timer: ReturnType<typeof setTimeout> | undefined;
  #closed = false;

  constructor(
    config: Config,
    node: string,
    groups: ReadonlyMap<string, Watched>,
    note: (note: LogEvent) => void,
  ) {
    this.#node = node;
    this.#owner = resolve(config.paths.state);
    this.#record = new GateRecord(this.#owner);
    this.#groups = groups;
    this.#note = note;
    this.#forEachGate((unit) => {
      setPermit(unit, "manual", false);
      setPermit(unit, "starting", false);
    });
    this.setMaintenance(false);
    this.follow(config.groups);
    this.#searchLater(PAUSE.least);
  }

  /** Removes the gates of the units that this node may no longer run for the cluster. */
  follow(groups: Config["groups"]): void {
    this.#units = new Map(
      groups.filter(({ candidates }) => candidates.includes(this.#node))
        .map(({ name, resources }) => [name, resources.flatMap((it) => gatedUnitOf(it) ?? [])]),
    );
    const kept = [...this.#units.values()].flat();
    this.#recordGates();
    this.#changeGates(async () => {
      for (const unit of await removeGates(this.#owner, kept)) {
        this.#log("info", `Removed the start gate of ${unit} from ${this.#node}`);
      }
    });
  }

  /**
   * The fields of a group's status that report hidden files and gaps in the protection.
   *
   * @param unobserved why the profile, on which the search depends, is outdated
   */
  warnings(group: string, unobserved: string | undefined): StrayWarnings {
    const { hiddenFiles = [], hiddenMail, failure = unobserved } =
      this.#groups.get(group)?.runner.strays ?? {};
    const missingGates = this.#units.get(group)?.flatMap((it) => this.#record.ungated(it)) ?? [];
    return {
      ...(hiddenFiles.length > 0 && { hiddenFiles }),
      ...(hiddenMail && { hiddenMail }),
      ...(missingGates.length > 0 && { missingGates }),
      ...(failure !== undefined && { searchFailure: failure }),
    };
  }

  /** In maintenance mode, an administrator may start any service on any node. */
  setMaintenance(on: boolean): void {
    const hasEnded = this.#inMaintenance && !on;
    this.#inMaintenance = on;
    for (const [group, { runner }] of this.#groups) {
      runner.strays.cancel();
      if (hasEnded && !runner.isIdle) void this.#searchBeside(group, runner, false);
    }
    this.#forEachGate((unit) => setPermit(unit, "maintenance", on));
  }

  close(): void {
    this.#closed = true;
    clearTimeout(this.#timer);
  }

  /** Searches for the copies of one group now. Never rejects. */
  async search(group: string): Promise<void> {
    const [{ runner, leftovers } = {}, node] = [this.#groups.get(group), this.#node];
    if (this.#closed || !runner || runner.isIdle && (this.#inMaintenance || leftovers!.mayRun)) {
      return;
    }
    const wasKnown = runner.strays.found.length > 0;
    const isSteady = runner.resources().every(({ state, failure }) =>
      state !== "failed" && state !== "starting" && failure === undefined
    );
    await (runner.isIdle ? runner.strays.search() : this.#searchBeside(group, runner, isSteady));
    if (wasKnown || runner.strays.found.length === 0) return;
    const text = `Stray copy of ${group} on ${node}: ${runner.strays.found.join("; ")}. To ` +
      `stop it, run "bascule ${this.#inMaintenance ? "maintenance off" : `cleanup ${group}`}"`;
    this.#note({ level: "error", rule: "stray-found", group, node, text, known: {} });
  }

  async #searchBeside(group: string, runner: GroupRunner, isSteady: boolean): Promise<void> {
    const node = this.#node;
    for (const copy of await runner.strays.searchBeside(isSteady)) {
      const text = `Killed ${copy} on ${node}, which was serving beside the real service`;
      this.#note({ level: "warning", rule: "stray-stopped", group, node, text, known: {} });
    }
  }

  /** Nothing waits for the record, because its disk may hang. */
  #recordGates(): void {
    if (!hasSystemd()) return;
    this.#recording ??= this.#record.update([...this.#units.values()].flat())
      .then(() => this.#record.review())
      .finally(() => this.#recording = undefined);
  }

  #forEachGate(work: (unit: string) => void): void {
    this.#changeGates(async () => (await installedGates(this.#owner)).forEach(work));
  }

  #changeGates(work: () => Promise<void>): void {
    if (!hasSystemd()) return;
    this.#gateWork = this.#gateWork.then(work).catch((error) =>
      this.#log("warning", `Cannot update the start gates on ${this.#node}: ${errorMessage(error)}`)
    );
  }

  #log(level: LogEvent["level"], text: string): void {
    this.#note({ level, rule: "resource", node: this.#node, text, known: {} });
  }

  #searchLater(milliseconds: number): void {
    if (!this.#closed) this.#timer = setTimeout(() => void this.#search(), milliseconds);
  }

  async #search(): Promise<void> {
    const began = runningMs();
    this.#recordGates();
    for (const group of this.#groups.keys()) await this.search(group);
    const pause = PAUSE.searches * (runningMs() - began);
    this.#searchLater(Math.min(Math.max(pause, PAUSE.least), PAUSE.most));
  }
}
