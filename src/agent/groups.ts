/**
 * The groups that may run on this node: one runner each, told what the cluster core decided.
 *
 * @module
 */
import type { ClusterEvent } from "../cluster/protocol/events.ts";
import type { GroupRecord, Note } from "../cluster/protocol/messages.ts";
import type { Config, GroupConfig } from "../config/types.ts";
import { boottimeMs } from "../os/clock.ts";
import { GroupRunner } from "../resource/group_runner.ts";
import type { Health, VolumeControl, VolumeDevice } from "../resource/kind.ts";
import { GroupGuard } from "../resource/guard/group_guard.ts";
import { guardProgram } from "../resource/guard/guard_process.ts";
import { runsPrograms } from "../resource/guard/guarded_start.ts";
import type { GuardNote } from "../resource/guard/report.ts";
import { instanceOf } from "../resource/marked.ts";
import type { ResourceStatus } from "../resource/runner_types.ts";
import { ServedAddresses } from "./served_addresses.ts";
import type { Rule } from "../journal/rules.ts";

/** What groups need of the agent. */
export interface GroupsPorts {
  /** Makes a volume Primary in the epoch of this record; rejects with the reason. */
  promote(volume: string, record: GroupRecord): Promise<void>;
  /** Makes it Secondary; `clean`: drained, and flushed on every member. */
  demote(volume: string, forced: boolean): Promise<{ clean: boolean }>;
  /** How the volume is now. */
  health(volume: string): Health;
  /** Its device of the kernel, if it is to have one. */
  device?(volume: string): VolumeDevice | null;
  /** Disconnects kernel devices of an earlier run. */
  sweepDevices(): Promise<void>;
  /** See `ResourceContext.vacate`. */
  vacate(address: string): Promise<() => void>;
  /** Has this machine reset, for what did not stop; resolves only if that does not happen. */
  selfFence(group: string, left: string): Promise<void>;
  /** To the cluster core. */
  event(event: ClusterEvent): void;
  /** One line for the log and the journal. */
  note(note: Note): void;
}

interface Managed {
  readonly config: GroupConfig;
  readonly runner: GroupRunner;
  readonly guard: GroupGuard | undefined;
  /** The record under which the group was started last. */
  started: GroupRecord | null;
  /**
   * Newest known-chosen record, and whether somebody else may have the addresses: its epoch was taken from an
   * owner that did not let go, or is the first, and a server of old had them.
   */
  known: GroupRecord | null;
  tookOver: boolean;
  /** Of CLOCK_BOOTTIME, milliseconds. */
  leaseUntil: number;
  /** What an earlier run left, and could not be stopped, may run. */
  left: boolean;
  /** To be told when it has stopped, beside the core. */
  stopped?: () => void;
}

/** Pause before what an earlier run left is looked at again, in milliseconds; doubles each time. */
const RETRY = { first: 60_000, most: 3_600_000 } as const;

/** Every group of which this node is a candidate. */
export class Groups {
  readonly #ports: GroupsPorts;
  readonly #node: string;
  readonly #instance: string;
  readonly #deadtime: number;
  readonly #managed = new Map<string, Managed>();
  /** The cluster is in maintenance. */
  #held = false;
  /** What an earlier run left is still there. */
  #unswept = false;
  /** What an earlier run started may run: nobody has looked yet. */
  #unseen: boolean;
  #retryTimer: ReturnType<typeof setTimeout> | undefined;
  #retryPause: number = RETRY.first;

  /**
   * Nothing is started before the core says so.
   *
   * @param died an earlier run died while something ran
   */
  constructor(config: Config, node: string, ports: GroupsPorts, died = false) {
    this.#unseen = died;
    this.#ports = ports;
    this.#node = node;
    this.#deadtime = config.cluster.deadtime;
    this.#instance = instanceOf(config.paths.state);
    const configured = config.groups.flatMap(({ resources }) =>
      resources.flatMap((each) => each.kind === "ip" ? [each.address] : [])
    );
    const addresses = new ServedAddresses(config.paths.state, configured);
    for (const group of config.groups) {
      if (!group.candidates.includes(node)) continue;
      const guard = this.#guardOf(group, config.paths.runtime);
      const runner = new GroupRunner(group, {
        guard,
        node,
        instance: this.#instance,
        runtimeDir: config.paths.runtime,
        addressLifetime: Math.ceil(config.cluster.deadtime / 1000),
        addresses,
        leaseHolds: () => (this.#managed.get(group.name)?.leaseUntil ?? 0) > boottimeMs(),
        log: (level, text) =>
          ports.note({ level, rule: "resource", group: group.name, node, text, known: {} }),
        output: (text) =>
          ports.note({
            level: "info",
            rule: "output",
            group: group.name,
            node,
            text,
            known: {},
            fleeting: true,
          }),
        volumes: (volume) => this.#control(group.name, volume),
        vacate: (address) => ports.vacate(address),
      }, this.#callbacks(group.name));
      this.#managed.set(group.name, {
        config: group,
        runner,
        guard,
        started: null,
        known: null,
        tookOver: false,
        leaseUntil: 0,
        left: false,
      });
    }
  }

  /** TAKE is known chosen: start in order; `part`: only these volumes. */
  start(group: string, record: GroupRecord, part?: readonly string[]): void {
    const managed = this.#expect(group);
    managed.started = record;
    managed.runner.start(record, { probeDuplicates: managed.tookOver, part });
  }

  /** The group is about to be taken, perhaps from an owner that does not let go. */
  warmUp(group: string): void {
    const managed = this.#expect(group);
    const owner = managed.known?.owner ?? null;
    if (owner !== null && owner.node !== this.#node) managed.runner.warmUp();
  }

  /** A newer record is known chosen. Comes before the `start` that follows from it. */
  record(group: string, record: GroupRecord): void {
    const managed = this.#managed.get(group);
    if (!managed) return;
    if (record.epoch !== managed.known?.epoch) {
      const last = managed.known?.owner ?? null;
      managed.tookOver = record.epoch === 1 || (last !== null && last.node !== this.#node);
    }
    const cleanups = managed.known?.cleanups ?? 0;
    managed.known = record;
    if ((record.cleanups ?? 0) <= cleanups) return;
    managed.runner.retryStop();
    void this.#sweepAgain(managed);
  }

  /** The group's lease, in milliseconds of CLOCK_BOOTTIME. */
  lease(group: string, until: number): void {
    const managed = this.#managed.get(group);
    if (managed) managed.leaseUntil = until;
    managed?.guard?.lease(until);
  }

  /**
   * Takes away what an earlier run of this agent, or the boot, left running, devices first, so that nothing
   * waits for them. Before any group is started; groups wait for it. In maintenance it may be an operator's
   * work, and is left until that ends.
   *
   * @param known resolves when it is known whether the cluster is in maintenance
   */
  async sweep(known = Promise.resolve()): Promise<void> {
    this.#unswept = false;
    const begins = known.then(() => {
      this.#unswept = this.#held;
      return !this.#held;
    });
    const devices = begins.then((begins) => begins ? this.#ports.sweepDevices() : undefined);
    await Promise.all(
      [...this.#managed.values()].map((managed) => this.#sweep(managed, devices, begins)),
    );
    this.#unseen &&= this.#unswept;
    this.#sweepLater();
  }

  /** Stop in reverse; answered by a `stopped` event. */
  stop(group: string, epoch: number, forced: boolean): void {
    this.#expect(group).runner.stop({ epoch, forced });
  }

  /**
   * Stops all that runs without the core, which decides nothing any more: addresses at once, the rest in order
   * while nobody else can start it, then by force. In maintenance nobody does, and it stays.
   */
  async abandon(): Promise<void> {
    const running = [...this.#managed.values()].filter(({ runner }) => !isStopped(runner));
    if (this.#held) return;
    const stop = (forced: boolean) => {
      for (const { runner, known } of running) runner.stop({ epoch: known?.epoch ?? 0, forced });
    };
    const ends = running.map((managed) => new Promise<void>((end) => managed.stopped = end));
    for (const { runner } of running) runner.suspend();
    stop(false);
    const timer = setTimeout(() => stop(true), this.#deadtime);
    await Promise.all(ends);
    clearTimeout(timer);
  }

  /** The lease is lost: addresses are gone when this returns. */
  suspend(group: string): void {
    this.#managed.get(group)?.runner.suspend();
  }

  /** The lease is back. */
  resume(group: string): void {
    this.#managed.get(group)?.runner.resume();
  }

  /** Maintenance begins or ends: what runs stays as it is. */
  hold(on: boolean): void {
    this.#held = on;
    if (!on && this.#unswept) void this.sweep();
    for (const { runner } of this.#managed.values()) runner.hold(on);
  }

  /** Whether something runs here, or may, that another node could start as well. */
  get active(): boolean {
    if (this.#held || this.#managed.size === 0) return false;
    return this.#unseen ||
      [...this.#managed.values()].some(({ left, runner }) => left || !isStopped(runner));
  }

  /** Names of the volumes of a group. */
  volumesOf(group: string): string[] {
    const resources = this.#managed.get(group)?.config.resources ?? [];
    return resources.flatMap((each) => each.kind === "volume" ? [each.volume] : []);
  }

  /** How often an operator has cleaned the group up, as far as is known. */
  cleanups(group: string): number {
    return this.#managed.get(group)?.known?.cleanups ?? 0;
  }

  /** State of a group's resources on this node; null where it cannot run here. */
  resources(group: string): ResourceStatus[] | null {
    return this.#managed.get(group)?.runner.resources() ?? null;
  }

  /** Ends timers. Resources stay as they are. */
  close(): void {
    clearTimeout(this.#retryTimer);
    for (const { runner } of this.#managed.values()) runner.close();
  }

  #guardOf({ name: group, resources }: GroupConfig, runtimeDir: string): GroupGuard | undefined {
    const note = (said: GuardNote) => this.#ports.note({ ...said, group, node: this.#node });
    const program = guardProgram();
    if (program !== null) {
      return new GroupGuard({ group, program, runtimeDir, deadtime: this.#deadtime, note });
    }
    if (resources.some(runsPrograms)) {
      const text =
        `${group} has no guard, and would outlive this agent, which runs without the launcher`;
      note({ level: "info", rule: "guard-absent", text, known: {} });
    }
    return undefined;
  }

  async #sweep(
    managed: Managed,
    devices?: Promise<void>,
    begins?: Promise<boolean>,
  ): Promise<void> {
    const { removed, failed } = await managed.runner.sweep(this.#instance, devices, begins);
    managed.left = failed.length > 0;
    for (const text of removed) this.#note("info", "leftover-swept", text);
    for (const text of failed) this.#note("error", "leftover-stays", text);
  }

  /** Not while the group runs here, or an operator works: then it is looked at later. */
  async #sweepAgain(managed: Managed): Promise<void> {
    if (managed.left && !this.#held && managed.runner.isIdle) await this.#sweep(managed);
  }

  #sweepLater(): void {
    clearTimeout(this.#retryTimer);
    const left = [...this.#managed.values()].filter(({ left }) => left);
    if (left.length === 0) return void (this.#retryPause = RETRY.first);
    this.#retryTimer = setTimeout(async () => {
      await Promise.all(left.map((managed) => this.#sweepAgain(managed)));
      this.#sweepLater();
    }, this.#retryPause);
    this.#retryPause = Math.min(2 * this.#retryPause, RETRY.most);
  }

  #control(group: string, volume: string): VolumeControl {
    return {
      promote: () => {
        const { started } = this.#expect(group);
        if (started === null) throw new Error(`group ${group} was not started by a record`);
        return this.#ports.promote(volume, started);
      },
      demote: (forced) => this.#ports.demote(volume, forced),
      health: () => this.#ports.health(volume),
      device: () => this.#ports.device?.(volume) ?? null,
    };
  }

  #callbacks(group: string) {
    const { event, note } = this.#ports;
    return {
      started: (epoch: number) => event({ type: "started", group, epoch }),
      startFailed: (epoch: number, reason: string) =>
        event({ type: "startFailed", group, epoch, reason }),
      stopped: (epoch: number, clean: boolean) => {
        // Whatever was left has been stopped with the rest, or shows now.
        void this.#sweepAgain(this.#expect(group));
        const tell = () => {
          event({ type: "stopped", group, epoch, clean });
          this.#expect(group).stopped?.();
        };
        const left = this.#withstood(group);
        if (left === "") tell();
        // Until the reset the lease is held, so that nobody takes the group before.
        else void this.#ports.selfFence(group, left).then(tell);
      },
      failed: (reason: string) => event({ type: "failed", group, reason }),
      mended: () => event({ type: "mended", group }),
      note,
    };
  }

  /** What of a stopped group may still run, where this machine is to be reset for that; else nothing. */
  #withstood(group: string): string {
    const { config, runner } = this.#expect(group);
    // In maintenance no other node starts it.
    if (config.onStopFailure !== "self-fence" || this.#held) return "";
    return runner.resources().filter(({ state }) => state === "unclean").map(({ id }) => id)
      .join(", ");
  }

  #note(level: Note["level"], rule: Rule, text: string): void {
    this.#ports.note({ level, rule, node: this.#node, text, known: {} });
  }

  #expect(group: string): Managed {
    const managed = this.#managed.get(group);
    if (!managed) throw new Error(`group ${group} has no candidate ${this.#node}`);
    return managed;
  }
}

function isStopped(runner: GroupRunner): boolean {
  return runner.resources().every(({ state }) => state === "stopped");
}
