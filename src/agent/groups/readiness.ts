/**
 * Periodically checks whether this node could start its groups, so that a missing prerequisite on a
 * passive node is reported before a failover. A failure holds up planned moves but no failover,
 * because only an actual start is conclusive.
 */
import type { Fault } from "../../base/causes.ts";
import type { LogEvent } from "../../protocol/messages.ts";
import type { Config, GroupConfig } from "../../config/types.ts";
import type { Finding } from "../../protocol/config_hints.ts";
import { runChecks } from "../../resource/host/host_check.ts";
import type { VolumeStatus } from "../../status/types.ts";
import type { GroupsPorts } from "./groups_ports.ts";
import { groupChecks, type Profiles, servicePortCheck } from "./start_checks.ts";
import type { VolumePorts } from "./volume_control.ts";

/**
 * Milliseconds between two checks. They are more frequent while a prerequisite is missing, so that
 * a fix is noticed quickly. Ports are taken more often than programs vanish, and are cheap to check.
 */
const PAUSES = { ready: 60_000, unready: 5000, ports: 10_000 } as const;

/** The callbacks from the readiness checks to the agent. */
export interface ReadinessPorts
  extends Pick<VolumePorts, "health">, Pick<GroupsPorts, "runsElsewhere" | "event"> {
  readonly profiles?: Profiles;
  /** Writes an event to the process log and the event log. */
  note(note: LogEvent): void;
}

/** Runs the readiness checks of one agent. The first check starts immediately. */
export class ReadinessWatch {
  #config: Config;
  readonly #node: string;
  readonly #ports: ReadinessPorts;
  readonly #missing = new Map<string, Fault>();
  /** The last answer of each row, or null for a pass. It stands while the row does not answer. */
  readonly #answers = new Map<string, Fault | null>();
  /** For each group, the first row that did not answer in the last check. */
  readonly #unanswered = new Map<string, string>();
  readonly #tlsProblems = new Map<string, string | null>();
  #timer: ReturnType<typeof setTimeout> | undefined;
  #portTimer: ReturnType<typeof setTimeout> | undefined;
  #closed = false;

  constructor(config: Config, node: string, ports: ReadinessPorts) {
    this.#config = config;
    this.#node = node;
    this.#ports = ports;
    void this.#check();
    this.#schedulePorts();
  }

  /** Applies a new configuration. */
  follow(config: Config): void {
    this.#config = config;
    const gone = [...this.#missing.keys()].filter((group) => this.#groupNamed(group) === undefined);
    for (const group of gone) this.#missing.delete(group);
    if (gone.length > 0) this.#announce();
    // A resource may have changed under the same id.
    for (const [key, fault] of this.#answers) if (fault === null) this.#answers.delete(key);
    void this.#check();
  }

  /** The findings about the checks that have no result. */
  get unanswered(): Finding[] {
    return [...this.#unanswered].filter(([group]) => this.#groupNamed(group) !== undefined)
      .map(([name, text]) => ({ code: "host-unchecked", name, detail: `groups.${name}: ${text}` }));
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
    const config = this.#config;
    const group = this.#groupNamed(name);
    const fault = group && await this.#faultOf(group, true);
    if (this.#closed) return;
    if (fault !== undefined && config === this.#config) this.#report(name, fault);
    if (fault) this.#schedule();
    const reason = group ? fault?.text ?? null : "its configuration does not make it a candidate";
    this.#ports.event({ type: "targetTested", id, reason });
  }

  /** Stops the checks. No callback is called afterwards. */
  close(): void {
    this.#closed = true;
    clearTimeout(this.#timer);
    clearTimeout(this.#portTimer);
  }

  async #check(): Promise<void> {
    const config = this.#config;
    for (const group of this.#groups) {
      const fault = await this.#faultOf(group, false);
      // A slow check of the previous configuration must not replace the result of the present one.
      if (this.#closed || config !== this.#config) return;
      this.#report(group.name, fault);
    }
    this.#schedule();
  }

  get #groups(): GroupConfig[] {
    return this.#config.groups.filter(({ candidates }) => candidates.includes(this.#node));
  }

  #groupNamed(name: string): GroupConfig | undefined {
    return this.#groups.find((each) => each.name === name);
  }

  /** A row that has never answered holds up planned moves, because nothing is known about it. */
  async #faultOf(group: GroupConfig, isBeforeMove: boolean): Promise<Fault | null> {
    const config = this.#config;
    const checks = groupChecks(group, {
      config,
      isBeforeMove,
      node: this.#node,
      profiles: this.#ports.profiles,
      health: (volume) => this.#ports.health(volume),
      runsElsewhere: (name) => this.#ports.runsElsewhere?.(name) ?? false,
      tlsChecked: (volume, problem) => this.#tlsProblems.set(volume, problem),
    });
    let fault: Fault | null = null;
    let untested: Fault | null = null;
    let unanswered: string | undefined;
    for await (const { check, outcome, text, isPublic } of runChecks(checks, "agent")) {
      const key = `${group.name} ${check.about ?? ""}${check.name}`;
      if (outcome === "unknown") {
        unanswered ??= text;
        if (!this.#answers.has(key)) untested ??= { text, cause: "unanswered" };
        fault = this.#answers.get(key) ?? null;
      } else {
        const cause = check.cause ?? (isPublic ? "diagnosed" : "unknown");
        fault = outcome === "passed" ? null : { text, cause };
        if (config === this.#config) this.#answers.set(key, fault);
      }
      if (fault !== null) break;
    }
    if (unanswered === undefined) this.#unanswered.delete(group.name);
    else this.#unanswered.set(group.name, unanswered);
    return fault ?? untested;
  }

  #schedule(): void {
    const pause = this.#missing.size + this.unanswered.length === 0 ? PAUSES.ready : PAUSES.unready;
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => void this.#check(), pause);
  }

  #schedulePorts(): void {
    if (!this.#closed) this.#portTimer = setTimeout(() => void this.#checkPorts(), PAUSES.ports);
  }

  /** Brings the next check forward if a port of a ready group has been taken. */
  async #checkPorts(): Promise<void> {
    const checks = this.#groups
      .filter(({ name }) => !this.#missing.has(name) && this.#ports.profiles?.store.of(name))
      .map((group) => servicePortCheck(group, this.#config, this.#ports.profiles));
    const results = await Array.fromAsync(runChecks(checks, "agent"));
    if (!this.#closed && results.some(({ outcome }) => outcome === "fault")) await this.#check();
    this.#schedulePorts();
  }

  #announce(): void {
    const all = [...this.#missing];
    const known = all.filter(([, { cause }]) => cause !== "unknown");
    this.#ports.event({
      type: "unready",
      groups: Object.fromEntries(all.map(([group, { text }]) => [group, text])),
      causes: Object.fromEntries(known.map(([group, { cause }]) => [group, cause])),
    });
  }

  #report(group: string, fault: Fault | null): void {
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
      const verb = fault.cause === "unanswered" ? "might" : "would";
      const text = `a start on ${this.#node} ${verb} fail: ${fault.text}`;
      const isPublic = fault.cause === "diagnosed" && { public: true };
      this.#ports.note({ ...about, ...isPublic, level: "warning", rule: "unready", text });
    }
    this.#announce();
  }
}
