/**
 * Periodically checks whether this node could start its groups, so that a missing prerequisite on a
 * passive node is reported before a failover. A failure holds up planned moves but no failover,
 * because only an actual start is conclusive.
 */
import type { Cause, Fault } from "../../base/causes.ts";
import type { LogEvent } from "../../protocol/messages.ts";
import { volumesOf } from "../../cluster/queries.ts";
import type { Config, GroupConfig, ResourceConfig, VolumeConfig } from "../../config/types.ts";
import {
  backingDisksOf,
  describeLack,
  firstLack,
  type Lack,
} from "../../resource/host/prerequisites.ts";
import { tlsProblem, unknownOwners } from "../volumes/export_access.ts";
import type { VolumeStatus } from "../../status/types.ts";
import { takenPort, type VolumePorts } from "./volume_control.ts";
import type { GroupsPorts } from "./groups_ports.ts";
import { whyNoNbdModuleAsync } from "../../resource/host/nbd_module.ts";
import { providersOf } from "../../resource/preflight.ts";

/**
 * Milliseconds between two checks. They are more frequent while a prerequisite is missing, so that
 * a fix is noticed quickly.
 */
const PAUSES = { ready: 60_000, unready: 5000 } as const;

/** The reason why a group would not start. It has a `lack` if a resource has reported it. */
type Finding = Fault & { readonly lack?: Lack };

/** The callbacks from the readiness checks to the agent. */
export interface ReadinessPorts
  extends Pick<VolumePorts, "health">, Pick<GroupsPorts, "runsElsewhere" | "event"> {
  /** Reports the missing prerequisite of each group. Called only on changes. */
  unready(groups: Readonly<Record<string, string>>, causes: Readonly<Record<string, Cause>>): void;
  /** Writes an event to the process log and the event log. */
  note(note: LogEvent): void;
}

/** Runs the readiness checks of one agent. The first check starts immediately. */
export class Readiness {
  #groups: readonly GroupConfig[];
  #volumes: Config["volumes"];
  readonly #paths: Config["paths"];
  readonly #node: string;
  readonly #ports: ReadinessPorts;
  readonly #missing = new Map<string, Finding>();
  readonly #passed = new WeakSet<ResourceConfig>();
  readonly #tlsProblems = new Map<string, string | null>();
  #timer: ReturnType<typeof setTimeout> | undefined;
  #closed = false;

  constructor({ groups, volumes, paths }: Config, node: string, ports: ReadinessPorts) {
    this.#groups = groups;
    this.#volumes = volumes;
    this.#paths = paths;
    this.#node = node;
    this.#ports = ports;
    void this.#check();
  }

  /** Applies a new configuration. */
  follow({ groups, volumes }: Config): void {
    const gone = [...this.#missing.keys()].filter((group) =>
      !groups.some(({ name, candidates }) => name === group && candidates.includes(this.#node))
    );
    for (const group of gone) this.#missing.delete(group);
    if (gone.length > 0) this.#announce();
    this.#volumes = volumes;
    this.#groups = groups;
    void this.#check();
  }

  /** A failure is a reason to check now, or a cleanup would hide its cause until the next check. */
  observe({ type }: { readonly type: string }): void {
    if (this.#closed || type !== "failed" && type !== "startFailed") return;
    void this.#check();
  }

  /** Adds `exportProblem` to the Primaries, because only idle groups are reported as unready. */
  described(volumes: readonly VolumeStatus[]): VolumeStatus[] {
    return volumes.map((volume) => {
      const exportProblem = volume.role === "Primary" && this.#tlsProblems.get(volume.name);
      return exportProblem ? { ...volume, exportProblem } : volume;
    });
  }

  /** Checks one group now, because it is about to move here; answered by a `targetTested` event. */
  async test(name: string, id: string): Promise<void> {
    const groups = this.#groups;
    const group = groups.find((each) => each.name === name && each.candidates.includes(this.#node));
    const fault = group && await this.#faultOf(group, true);
    if (this.#closed) return;
    if (fault !== undefined && groups === this.#groups) this.#report(name, fault);
    if (fault) this.#schedule();
    const reason = group ? fault?.text ?? null : "its configuration does not make it a candidate";
    this.#ports.event({ type: "targetTested", id, reason });
  }

  /** Stops the checks. No callback is called afterwards. */
  close(): void {
    this.#closed = true;
    clearTimeout(this.#timer);
  }

  async #check(): Promise<void> {
    const groups = this.#groups;
    for (const group of groups.filter(({ candidates }) => candidates.includes(this.#node))) {
      const fault = await this.#faultOf(group, false);
      // A slow check of the previous configuration must not replace the result of the present one.
      if (this.#closed || groups !== this.#groups) return;
      this.#report(group.name, fault);
    }
    this.#schedule();
  }

  async #faultOf(group: GroupConfig, isBeforeMove: boolean): Promise<Finding | null> {
    const { name, resources } = group;
    const volumes = volumesOf(group, this.#volumes);
    const [unknown] = await unknownOwners(volumes);
    const taken = await Promise.all(
      volumes.map(({ name }) => takenPort(this.#ports, this.#volumes, name)),
    );
    const needsDevice = this.#volumes.some(({ name, device }) =>
      device && resources.some((each) => "volume" in each && each.volume === name)
    );
    const noDevice = needsDevice ? await whyNoNbdModuleAsync() : null;
    for (const each of volumes) await this.#checkTls(each);
    const tls = volumes.map(({ name }) => this.#tlsProblems.get(name)).find(Boolean);
    const text = unknown ?? tls ?? noDevice ?? taken.find(Boolean);
    if (text) return { text, cause: taken.includes(text) ? "port-taken" : "unknown" };
    const lack = await firstLack(resources, this.#node, {
      group: name,
      isBeforeMove,
      isInBackground: true,
      previous: this.#missing.get(name)?.lack,
      passed: this.#passed,
      providers: providersOf(this.#groups, name, this.#node),
      backingDisks: backingDisksOf(this.#volumes, this.#node),
      storage: { volumes: this.#volumes, paths: this.#paths },
      runsElsewhere: () => this.#ports.runsElsewhere?.(name) ?? false,
    });
    return lack && { text: describeLack(lack), cause: "unknown", lack };
  }

  #schedule(): void {
    const pause = this.#missing.size === 0 ? PAUSES.ready : PAUSES.unready;
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => void this.#check(), pause);
  }

  async #checkTls(volume: VolumeConfig): Promise<void> {
    // If a file system hangs, this read waits for it without blocking the heartbeats.
    const paths = Object.values<string>({ ...volume.export.tcp?.tls });
    await Promise.allSettled(paths.map((path) => Deno.readFile(path)));
    this.#tlsProblems.set(volume.name, tlsProblem(volume, this.#node));
  }

  #announce(): void {
    const all = [...this.#missing];
    const known = all.filter(([, { cause }]) => cause !== "unknown");
    this.#ports.unready(
      Object.fromEntries(all.map(([group, { text }]) => [group, text])),
      Object.fromEntries(known.map(([group, { cause }]) => [group, cause])),
    );
  }

  #report(group: string, fault: Finding | null): void {
    if (fault?.text === this.#missing.get(group)?.text) return;
    const about = { group, node: this.#node, known: {} };
    if (fault === null) {
      this.#missing.delete(group);
      this.#ports.note({
        ...about,
        level: "info",
        rule: "ready",
        text: `${this.#node} now has everything it needs to start the group`,
      });
    } else {
      this.#missing.set(group, fault);
      const text = `a start on ${this.#node} would fail: ${fault.text}`;
      this.#ports.note({ ...about, level: "warning", rule: "unready", text });
    }
    this.#announce();
  }
}
