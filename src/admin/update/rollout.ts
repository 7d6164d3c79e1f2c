/**
 * Carries a rolling update through the cluster, one node at a time. Every step is recorded before it
 * begins and can be repeated, so an update that was interrupted anywhere continues where it stopped.
 *
 * @module
 */
import { problemText } from "../../status/health/problem.ts";
import type { Problem } from "../../status/health_types.ts";
import type { StatusDocument } from "../../status/types.ts";
import { CommandError } from "../../base/exit.ts";
import type { Subjects } from "../later_commands.ts";
import { areTransient, obstacles, remainingNodes, strandedGroup } from "./plan.ts";
import type { Current, Progress } from "./progress_file.ts";

/** Milliseconds between two reports of a wait that differ only in a countdown or a percentage. */
const REPORT_INTERVAL = 10_000;
const FIGURES = /\b\d+/g;

/** The update has stopped and has left no node in standby mode, because a group needs that node. */
export class NodeNeeded extends CommandError {}

/** The update has stopped and has left the node as it was, because an administrator has taken over. */
export class TakenOver extends CommandError {}

/** The cluster operations that a rolling update uses. */
export interface RolloutPorts {
  /** The status on the local node; null while its agent does not answer. */
  status(): Promise<StatusDocument | null>;
  /** Resolves when the groups have left the node. */
  standby(node: string, on: boolean): Promise<void>;
  /** Describes an administrator's command that has followed the last call of `standby`, if any. */
  laterCommand(subjects: Subjects): Promise<string | null>;
  /** Runs the administrator's command on a node, and resolves to its exit code. */
  run(node: string): Promise<number>;
  /** Identifies the current boot of a node; null while it is unreachable. */
  bootId(node: string): Promise<string | null>;
  /** Asks a node to reboot. */
  reboot(node: string): Promise<void>;
  /** Stores the progress durably. */
  save(progress: Progress): void;
  /** Shows a line to the administrator. */
  say(line: string): void;
  /** Whether the administrator wants the update to stop, or has lost the terminal. */
  isInterrupted(): boolean;
  /** Sleeps between two polls. */
  pause(): Promise<void>;
  /** Milliseconds of a monotonic clock. */
  now(): number;
}

/** The administrator's choices. */
export interface RolloutSettings {
  /** The node on which the update runs. */
  readonly self: string;
  readonly reboot: boolean;
  /** Milliseconds for a reboot, and for the cluster to become healthy. */
  readonly timeout: number;
  /** Milliseconds for which groups on updated nodes are watched before the next node is changed. */
  readonly watch: number;
}

/** One run of `bascule update`. */
export class Rollout {
  readonly #ports: RolloutPorts;
  readonly #settings: RolloutSettings;
  #progress: Progress;

  constructor(ports: RolloutPorts, settings: RolloutSettings, progress: Progress) {
    this.#ports = ports;
    this.#settings = settings;
    this.#progress = progress;
  }

  /**
   * Resolves to `rebooting` if the local node is about to reboot.
   *
   * @throws {CommandError} at the first doubt; the node that was being updated stays in standby mode,
   * unless the error is a {@linkcode NodeNeeded} or a {@linkcode TakenOver}
   */
  async run(): Promise<"complete" | "rebooting"> {
    for (;;) {
      const { current, done } = this.#progress;
      if (current !== null) {
        if (!await this.#perform(current)) return "rebooting";
        continue;
      }
      const [next] = remainingNodes(await this.#awaitHealth(null), done);
      if (next === undefined) return "complete";
      this.#stopIfInterrupted();
      this.#ports.say(`Updating ${next.node} (${next.role}).`);
      this.#record({ node: next.node, step: next.role === "witness" ? "run" : "standby" });
    }
  }

  /** Performs one step. Resolves to false if this process is about to be ended by a reboot. */
  async #perform({ node, step, bootId }: Current): Promise<boolean> {
    const ports = this.#ports;
    if (step === "standby") {
      await this.#awaitHealth(node);
      await this.#enterStandby(node);
      this.#record({ node, step: "run" });
    } else if (step === "run") {
      await this.#runCommand(node);
    } else if (step === "reboot") {
      if (!await this.#reboot(node, bootId)) return false;
      this.#record({ node, step: "rejoin" });
    } else {
      await this.#rejoin(node);
      this.#progress = { ...this.#progress, done: [...this.#progress.done, node] };
      this.#record(null);
      ports.say(`${node}: updated.`);
    }
    return true;
  }

  async #enterStandby(node: string): Promise<void> {
    const ports = this.#ports;
    this.#stopIfInterrupted();
    ports.say(`${node}: entering standby mode.`);
    try {
      await ports.standby(node, true);
    } catch (error) {
      if (!(error instanceof CommandError)) throw error;
      const { state } = (await ports.status())?.nodes.find(({ name }) => name === node) ?? {};
      throw state === "online" ? new NodeNeeded(error.message) : error;
    }
  }

  async #runCommand(node: string): Promise<void> {
    await this.#awaitIdle(node);
    await this.#watchUpdated(node);
    this.#stopIfInterrupted();
    this.#ports.say(`${node}: running the command.`);
    const code = await this.#ports.run(node);
    if (code !== 0) throw new CommandError(`the command exited with code ${code} on ${node}`);
    if (!this.#settings.reboot) return this.#record({ node, step: "rejoin" });
    const bootId = await this.#ports.bootId(node);
    if (bootId === null) throw new CommandError(`${node} is not reachable with ssh any more`);
    this.#record({ node, step: "reboot", bootId });
  }

  /**
   * Watches the groups on the updated nodes before `node` is updated. A service may fail some time
   * after its start, and `node` may be the last one with the old software.
   */
  async #watchUpdated(node: string): Promise<void> {
    const [ports, { watch }] = [this.#ports, this.#settings];
    const { groups } = await this.#awaitHealth(node);
    const updated = this.#progress.done.filter((each) =>
      groups.some(({ owner }) => owner === each)
    );
    if (watch === 0 || updated.length === 0) return;
    ports.say(`Watching the groups on ${updated.join(" and ")} for ${watch / 1000} s.`);
    for (const end = ports.now() + watch; ports.now() < end;) {
      await ports.pause();
      await this.#awaitIdle(node);
    }
  }

  async #reboot(node: string, before: string | undefined): Promise<boolean> {
    const ports = this.#ports;
    // Version 0.2.0 recorded the output of the login shell together with the id.
    const isOld = (id: string | null) => id !== null && before?.includes(id);
    if (isOld(await ports.bootId(node))) {
      await this.#awaitIdle(node);
      this.#stopIfInterrupted();
      ports.say(`${node}: rebooting.`);
      await ports.reboot(node);
      if (node === this.#settings.self) return false;
    }
    await this.#until(`${node} has not rebooted`, async () => {
      const now = await ports.bootId(node);
      return now !== null && !isOld(now);
    });
    return true;
  }

  async #rejoin(node: string): Promise<void> {
    let state: string | undefined;
    await this.#until(`the agent on ${node} has not rejoined the cluster`, async () => {
      const status = await this.#ports.status();
      const own = status?.nodes.find(({ name }) => name === node);
      state = status?.quorum.have && !own?.stopping ? own?.state : undefined;
      return state === "online" || state === "standby";
    });
    if (state === "standby") await this.#ports.standby(node, false);
  }

  /**
   * Puts the node into standby mode again if that mode has ended while the update was interrupted.
   */
  async #awaitIdle(node: string): Promise<void> {
    const { groups, nodes } = await this.#awaitHealth(node);
    const isEligible = nodes.some(({ name, role, state }) =>
      name === node && role !== "witness" && state === "online"
    );
    if (!isEligible && !groups.some(({ owner }) => owner === node)) return;
    await this.#enterStandby(node);
    const { groups: after } = await this.#awaitHealth(node);
    const left = after.find(({ owner }) => owner === node);
    if (left !== undefined) throw new CommandError(`group ${left.name} is still on ${node}`);
  }

  /** Waits until the cluster is fully redundant, apart from the node `excused`. */
  async #awaitHealth(excused: string | null): Promise<StatusDocument> {
    const ports = this.#ports;
    let [said, saidAt, since] = ["", 0, ports.now()];
    for (;; await ports.pause()) {
      const status = await ports.status();
      // Only the step "run" follows a switchover that may have to be taken back.
      const isWatching = this.#progress.current?.step === "run";
      if (isWatching && status !== null) await this.#stopIfTakenOver(status);
      const problems = status === null ? null : obstacles(status, excused);
      if (problems?.length === 0) return status!;
      if (status !== null && excused !== null) await this.#stopIfNeeded(status, excused);
      if (!isWatching) this.#stopIfInterrupted();
      const text = summaryOf(problems, this.#settings.self);
      const isNews = text.replace(FIGURES, "") !== said.replace(FIGURES, "");
      if (isNews || text !== said && ports.now() - saidAt >= REPORT_INTERVAL) {
        [said, saidAt] = [text, ports.now()];
        ports.say(`Waiting: ${text}`);
      }
      if (problems !== null && areTransient(problems)) since = ports.now();
      if (ports.now() - since < this.#settings.timeout) continue;
      throw new CommandError(
        `the cluster has not become healthy in time: ${text.replace(/\.$/, "")}`,
      );
    }
  }

  /**
   * Stops at a later command for the current node. A command for a group ends only an interrupted
   * update, because an attended one may be waiting for it, as for a cleanup.
   */
  async #stopIfTakenOver(status: StatusDocument): Promise<void> {
    const { node } = this.#progress.current!;
    const groups = status.groups
      .filter(({ candidates }) => candidates?.some((each) => each.node === node))
      .map(({ name }) => name);
    const subjects = { nodes: [node], groups: this.#ports.isInterrupted() ? groups : [] };
    const request = await this.#ports.laterCommand(subjects);
    if (request === null) return;
    throw new TakenOver(`${request}, so the update no longer watches or changes ${node}`);
  }

  /**
   * Ends the standby mode of `node` and aborts the update if a group can run nowhere else, for
   * example because the new software has broken its service.
   */
  async #stopIfNeeded(status: StatusDocument, node: string): Promise<void> {
    const group = strandedGroup(status, node);
    if (group === undefined) return;
    await this.#ports.standby(node, false);
    const failures = Object.entries(group.failed ?? {}).map(([on, why]) =>
      `. The group failed on ${on}: ${why}. After the repair, run "bascule cleanup ${group.name}"`
    );
    throw new NodeNeeded(
      `no other node can run group ${group.name}, so ${node} has left standby mode to take it over` +
        failures.join(""),
    );
  }

  async #until(failure: string, probe: () => Promise<boolean>): Promise<void> {
    const { timeout } = this.#settings;
    for (const since = this.#ports.now(); !await probe(); await this.#ports.pause()) {
      this.#stopIfInterrupted();
      if (this.#ports.now() - since < timeout) continue;
      throw new CommandError(`${failure} within ${timeout / 1000} s`);
    }
  }

  #stopIfInterrupted(): void {
    if (this.#ports.isInterrupted()) throw new CommandError("the update was interrupted");
  }

  #record(current: Current | null): void {
    this.#progress = { ...this.#progress, current };
    this.#ports.save(this.#progress);
  }
}

function summaryOf(problems: readonly Problem[] | null, self: string): string {
  return problems?.map(problemText).join(" ") ??
    `The agent on ${self} does not answer.`;
}
