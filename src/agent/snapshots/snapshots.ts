/**
 * The main thread's part in snapshots. It follows the schedules, and it runs the hooks and freezes
 * the file system around a cut.
 *
 * @module
 */
import { errorMessage } from "../../base/errors.ts";
import { aboutVolume, withoutVolume } from "../../base/phrases.ts";
import type { LogEvent } from "../../protocol/messages.ts";
import type { Config, SnapshotSettings } from "../../config/types.ts";
import { type Marker, thawLeftover, whileAllFrozen } from "../../resource/mount/freeze.ts";
import {
  BEFORE_RESYNC,
  isCopyKind,
  isRehearsalSnapshot,
  nameProblem,
} from "../../snapshot/names.ts";
import { expired, isDue, SCHEDULED } from "../../snapshot/schedule.ts";
import type { CopiesStatus } from "../../status/backup_status.ts";
import type { SnapshotCommand } from "../../status/snapshot_command.ts";
import { groupVolumes, scheduledSet, servicesOf } from "../../config/constraints/volume_sets.ts";
import {
  type CutPlan,
  cutTogether,
  orderAll,
  rollBackTogether,
  type SnapshotVolumes,
} from "./group_cut.ts";
import type { VolumeMessage } from "../../volume/types.ts";
import {
  CANCEL_NAME,
  cancelBackups,
  cancelLocally,
  type CancelParts,
} from "../../backup/schedule/backup_cancel.ts";
import {
  BackupSchedule,
  type ScheduleParts,
  type Timing,
} from "../../backup/schedule/backup_schedule.ts";
import { CopyWatch } from "../../backup/schedule/copy_watch.ts";
import { RepositoryWatch } from "../../backup/schedule/repository_watch.ts";
import { RestoreSchedule } from "../../backup/schedule/restore_schedule.ts";
import { ScheduleContext } from "../../backup/schedule/schedule_context.ts";
import { runHook, visibleMountOf } from "./quiescence.ts";
import type { BackupSettings, OffsiteSettings } from "../../config/backup_types.ts";
import { timeName } from "./time_name.ts";
import { Rehearsals } from "../rehearsal/rehearsals.ts";
import type { StatusDocument } from "../../status/types.ts";

/** Milliseconds between two checks of a schedule, and until a lost snapshot is taken again. */
const SCHEDULE_INTERVAL = 10_000;
const RETRY = 300_000;

/** The periodic work for one table of a volume. */
interface Tasks {
  readonly volume: string;
  readonly timer?: ReturnType<typeof setInterval>;
  readonly copies?: BackupSchedule;
  readonly tests?: RestoreSchedule;
  readonly watches?: readonly (CopyWatch | RepositoryWatch)[];
}

/** The snapshots of all volumes that have a store on this node. */
export class Snapshots {
  /** What the schedules know about the cluster. */
  readonly context: ScheduleContext;
  readonly rehearsals: Rehearsals;
  /** The key contains the volume and the settings, so that a push leaves unchanged tasks running. */
  readonly #tasks = new Map<string, Tasks>();
  readonly #config: Config;
  readonly #node: string;
  readonly #volumes: SnapshotVolumes;
  readonly #note: (note: LogEvent) => void;
  readonly #settings = new Map<string, SnapshotSettings>();
  readonly #busy = new Map<string, Promise<unknown>>();
  readonly #attempts = new Map<string, number>();
  readonly #setAttempts = new Map<string, number>();
  /** The volumes that have a store. Former ones keep their settings, for hooks that are still due. */
  #stored: readonly string[] = [];

  constructor(
    { config, node }: { readonly config: Config; readonly node: string },
    volumes: SnapshotVolumes,
    note: (note: LogEvent) => void,
  ) {
    this.#config = config;
    this.context = new ScheduleContext(config);
    this.#node = node;
    this.#volumes = volumes;
    this.#note = note;
    this.rehearsals = new Rehearsals(this.context, node, volumes, note);
    this.follow(config);
  }

  /** Called once a second, and after every event. */
  observe(document: StatusDocument, config: Config): void {
    this.context.observe(document, config);
    this.rehearsals.observe(document);
  }

  /** Applies a configuration. A running copy is ended only if its own settings have changed. */
  follow(config: Config): void {
    this.context.follow(config);
    const own = config.volumes.filter(({ snapshots, replicas }) =>
      snapshots && replicas.some(({ node }) => node === this.#node)
    );
    this.#stored = own.map(({ name }) => name);
    const wanted = new Map<string, () => Tasks>();
    for (const { name, snapshots, backup, offsite, shared } of own) {
      if (!this.#settings.has(name)) void thawLeftover(this.#marker(name));
      // The file system of a shared volume may be mounted on other nodes, so it cannot be frozen.
      this.#settings.set(name, shared ? { ...snapshots!, freeze: false } : snapshots!);
      const { every, keep } = snapshots!;
      const want = (settings: object, begin: () => Tasks) =>
        wanted.set(JSON.stringify([name, settings]), begin);
      if (backup) want({ backup }, () => this.#backupTasks(name, backup));
      if (offsite) want({ offsite }, () => this.#offsiteTasks(name, offsite));
      if (every) want({ every, keep }, () => this.#snapshotTasks(name, every, keep));
    }
    for (const key of this.#tasks.keys()) if (!wanted.has(key)) this.#endTasks(key);
    for (const [key, begin] of wanted) if (!this.#tasks.has(key)) this.#tasks.set(key, begin());
  }

  /** Whether hooks or a freeze are in progress, which a restart would interrupt. */
  get isBusy(): boolean {
    return this.#busy.size > 0;
  }

  /** Carries out an administrator's command. Resolves to an error or null. */
  async command(
    { volume, what, name, together, undo = true, memory }: SnapshotCommand,
    againstOverwriting: (volume: string) => Promise<string | null>,
  ): Promise<string | null> {
    const members = membersOf(volume, together);
    const obstacle = async () =>
      (await Promise.all(members.map(againstOverwriting))).find((each) => each !== null) ?? null;
    const problem = this.#againstMembers(members) ?? nameProblem(name) ??
      (what === "rollback" || what === "restore" ? await obstacle() : null);
    if (problem !== null) return problem;
    if (members.length > 1 && what !== "create" && !isCopyKind(what)) {
      if (what !== "rollback") return `${what} applies to one volume at a time`;
      return await rollBackTogether(this.#volumes, { members, name, undo }, obstacle);
    }
    if (what === "delete") return await this.#volumes.operate(volume, { what, name });
    if (what === "restore") return await this.#volumes.operate(volume, { what, name });
    if (what === "cancel") return await cancelBackups(this.#cancelParts(), volume);
    if (what === "remember") {
      if (!memory || !isCopyKind(name)) return "remember requires a kind of copy and its memory";
      return await this.#volumes.operate(volume, { what, kind: name, memory });
    }
    if (what === "abandon") return await this.#volumes.operate(volume, { what });
    if (what === "rollback") return await this.#volumes.operate(volume, { what, name, undo });
    const report = this.#volumes.report(volume);
    if (report?.role !== "Primary" && report?.store?.peer !== undefined) {
      return await this.#volumes.operate(volume, {
        what: "forward",
        action: what,
        name,
        ...(together && { together }),
      });
    }
    return await this.#create({ members, name, kind: kindOf(what) });
  }

  /** Creates a snapshot for an administrator on the other node. */
  async wanted(
    volume: string,
    { id, what, name, together }: VolumeMessage & { type: "snapshotWanted" },
  ): Promise<void> {
    const members = membersOf(volume, together);
    const error = name === CANCEL_NAME
      ? await cancelLocally(this.#cancelParts(), volume)
      : this.#againstMembers(members) ?? nameProblem(name) ??
        await this.#create({ members, name, kind: kindOf(what) });
    const problem = error && withoutVolume(volume, error);
    await this.#volumes.operate(volume, { what: "reply", to: id, problem });
  }

  /** The state of those scheduled copies of a volume for which this node is responsible. */
  copiesOf(volume: string): CopiesStatus {
    const tasks = [...this.#tasks.values()].filter((each) => each.volume === volume);
    const restoreTest = tasks.find(({ tests }) => tests)?.tests?.status;
    const copies = Object.fromEntries(
      this.#copies.filter(({ parts }) => parts.volume === volume).flatMap(({ parts, status }) =>
        status ? [[parts.kind, status]] : []
      ),
    );
    const copyProblems = tasks.flatMap(({ watches = [] }) => watches).flatMap((it) => it.problems);
    return {
      ...copies,
      ...(restoreTest && { restoreTest }),
      ...(copyProblems.length > 0 && { copyProblems }),
    };
  }

  /** Ends the schedules. */
  close(): void {
    this.rehearsals.close();
    for (const key of this.#tasks.keys()) this.#endTasks(key);
  }

  get #copies(): BackupSchedule[] {
    return [...this.#tasks.values()].flatMap(({ copies }) => copies ?? []);
  }

  #endTasks(key: string): void {
    const { timer, copies, tests, watches = [] } = this.#tasks.get(key)!;
    this.#tasks.delete(key);
    clearInterval(timer);
    for (const each of [copies, tests, ...watches]) each?.close();
  }

  #snapshotTasks(volume: string, every: number, keep: number): Tasks {
    const interval = Math.min(every / 4, SCHEDULE_INTERVAL);
    return {
      volume,
      timer: setInterval(() => this.#followSchedule(volume, every, keep), interval),
    };
  }

  #backupTasks(volume: string, backup: BackupSettings): Tasks {
    const [{ every, test, keyFile }, parts] = [backup, this.#partsOf(volume)];
    const copies = every &&
      this.#scheduleCopies(volume, { ...backup, kind: "backup", every, warnAfter: 2 * every });
    const watches = [
      new RepositoryWatch(parts, keyFile),
      this.#watchCopies(volume, "backup", every !== undefined),
    ];
    return { volume, ...(copies && { copies }), tests: new RestoreSchedule(parts, test), watches };
  }

  #offsiteTasks(volume: string, offsite: OffsiteSettings): Tasks {
    const copies = this.#scheduleCopies(volume, { ...offsite, kind: "offsite" });
    return { volume, copies, watches: [this.#watchCopies(volume, "offsite", true)] };
  }

  #cancelParts(): CancelParts {
    return {
      node: this.#node,
      context: this.context,
      schedules: this.#copies,
      volumes: this.#volumes,
    };
  }

  #scheduleCopies(volume: string, timing: Timing): BackupSchedule {
    const isSetRunning = () =>
      this.#copies.some(({ parts, isRunning }) =>
        isRunning && parts.kind === timing.kind &&
        scheduledSet(this.context.config, volume, timing.kind).includes(parts.volume)
      );
    return new BackupSchedule({ ...this.#partsOf(volume), ...timing, isSetRunning });
  }

  #watchCopies(volume: string, kind: Timing["kind"], isScheduled: boolean): CopyWatch {
    const reportOf = (name: string) => this.#volumes.report(name);
    return new CopyWatch({ ...this.#partsOf(volume), kind, isScheduled, reportOf });
  }

  #partsOf(volume: string): Omit<ScheduleParts, keyof Timing> {
    return {
      context: this.context,
      node: this.#node,
      volume,
      report: () => this.#volumes.report(volume),
      note: (level, rule, text) => this.#log(rule, volume, text, level),
    };
  }

  async #followSchedule(volume: string, every: number, keep: number): Promise<void> {
    const { role, frozen, store } = this.#volumes.report(volume) ?? {};
    if (role !== "Primary" || frozen || store === undefined || this.#busy.has(volume)) return;
    const isOpening = store.sizeBytes === 0 && store.failure === undefined;
    if (isOpening || store.rollback !== undefined || store.rollingBack !== undefined) return;
    const sinceAttempt = performance.now() - (this.#attempts.get(volume) ?? -Infinity);
    const ageOf = this.context.agesOf(volume, store);
    if (isDue(store, every, ageOf) && sinceAttempt >= Math.min(every, RETRY)) {
      this.#attempts.set(volume, performance.now());
      await this.#createScheduled(volume, every);
    }
    const current = this.#volumes.report(volume)?.store ?? store;
    for (const name of expired(current, this.context.kept(keep), ageOf)) {
      await this.#volumes.operate(volume, { what: "delete", name });
    }
  }

  /** A volume whose set cannot be cut gets a snapshot of its own. */
  async #createScheduled(volume: string, every: number): Promise<void> {
    const members = scheduledSet(this.context.config, volume, "snapshots");
    const [name, now] = [`${SCHEDULED}-${timeName()}`, performance.now()];
    // A volume that keeps losing its snapshots must not use up the `keep` of the others.
    if (members.length > 1 && now - (this.#setAttempts.get(volume) ?? -Infinity) >= 0.9 * every) {
      for (const member of members) this.#setAttempts.set(member, now);
      const error = await this.#create({ members, name, kind: SCHEDULED });
      if (error === null) return members.forEach((member) => this.#attempts.set(member, now));
      this.#log("snapshot-failed", volume, `snapshot ${name} does not cover the group: ${error}`);
    }
    await this.#create({ members: [volume], name, kind: SCHEDULED });
  }

  /** The snapshots of one volume are taken one after the other. An error names its volume. */
  async #create(plan: CutPlan): Promise<string | null> {
    const { members, name } = plan;
    while (members.some((volume) => this.#busy.has(volume))) {
      await Promise.all(members.map((volume) => this.#busy.get(volume)));
    }
    for (const volume of members) {
      const refusal = this.#refusal(volume, name);
      if (refusal !== null) return aboutVolume(volume, refusal);
    }
    const work = this.#take(plan).finally(() => members.forEach((each) => this.#busy.delete(each)));
    for (const volume of members) this.#busy.set(volume, work);
    return await work;
  }

  async #take(plan: CutPlan): Promise<string | null> {
    const { members, name, kind } = plan;
    // A failover finds the data as after a crash, and clients must not notice a rehearsal.
    if (isRehearsalSnapshot(name)) return await cutTogether(this.#volumes, plan);
    const prepared: string[] = [];
    try {
      for (const volume of members.filter((each) => !this.#isStopped(each))) {
        prepared.unshift(volume);
        await this.#hook("before", volume, name);
      }
      return await this.#freezeAndCut(plan);
    } catch (error) {
      const [why, volume] = [errorMessage(error), prepared[0] ?? members[0]!];
      if (kind === SCHEDULED) {
        this.#log("snapshot-hook", volume, `snapshot ${name} is only crash-consistent: ${why}`);
        return await cutTogether(this.#volumes, plan);
      }
      const text = `snapshot ${name} was not created: ${why}`;
      this.#log("snapshot-failed", volume, text);
      return aboutVolume(volume, text);
    } finally {
      for (const volume of prepared) {
        await this.#hook("after", volume, name)
          .catch((error) => this.#log("snapshot-hook", volume, error.message));
      }
    }
  }

  /** A stopped service cannot be paused, and a hook that talks to it would fail. */
  #isStopped(volume: string): boolean {
    const { config, document } = this.context;
    return servicesOf(config, volume).every(({ name }) =>
      document?.groups.find((group) => group.name === name)?.state === "stopped"
    );
  }

  #againstMembers(members: readonly string[]): string | null {
    const lacking = members.find((volume) => !this.#stored.includes(volume));
    if (lacking) return `the agent on ${this.#node} has no snapshot store for volume ${lacking}`;
    const group = groupVolumes(this.context.config, members[0]!).map(({ name }) => name);
    if (members.every((volume) => group.includes(volume))) return null;
    return `the volumes ${members.join(", ")} are not in one group in the running configuration`;
  }

  /** Finds the obvious obstacles before an application is disturbed. */
  #refusal(volume: string, name: string): string | null {
    if (name === BEFORE_RESYNC) return `the name ${name} is reserved`;
    const { role, frozen, store } = this.#volumes.report(volume) ?? {};
    if (role !== "Primary" || frozen || store === undefined) {
      return `${this.#node} is neither serving the volume nor connected to a node that serves it`;
    }
    if (store.rollback !== undefined) return "a rollback or restore has not finished";
    const stores = [store, ...store.peer ? [store.peer] : []];
    if (stores.every(({ failure }) => failure !== undefined)) {
      return `the snapshot store on ${this.#node} cannot be used: ${store.failure}`;
    }
    const exists = stores.some(({ snapshots }) => snapshots.some((each) => each.name === name));
    return exists ? `snapshot ${name} already exists` : null;
  }

  async #freezeAndCut(plan: CutPlan): Promise<string | null> {
    const paths = new Map<string, string>();
    for (const volume of plan.members) {
      const path = this.#settings.get(volume)!.freeze &&
        await visibleMountOf(this.#volumes.device(volume)?.path);
      if (path) paths.set(volume, path);
    }
    let result!: Promise<string | null>;
    const thawed = await whileAllFrozen(
      [...paths].map(([volume, path]) => ({ path, ...this.#marker(volume) })),
      // The file systems do not wait for the stores.
      () =>
        new Promise<void>((placed) => {
          result = cutTogether(this.#volumes, plan, [...paths.keys()], placed);
        }),
    );
    if (thawed.length === 0 || await result !== null) return await result;
    await orderAll(this.#volumes, plan.members, { what: "delete", name: plan.name });
    throw new Error(`${thawed[0]} was thawed too early`);
  }

  #hook(when: "before" | "after", volume: string, name: string): Promise<void> {
    return runHook(this.#settings.get(volume)!, when, { node: this.#node, volume, name });
  }

  #marker(volume: string): Marker {
    const complain = (text: string) => this.#log("snapshot-failed", volume, text, "error");
    return { marker: `${this.#config.paths.runtime}/${volume}.frozen`, complain };
  }

  #log(
    rule: LogEvent["rule"],
    volume: string,
    what: string,
    level: LogEvent["level"] = "warning",
  ): void {
    const text = aboutVolume(volume, what);
    this.#note({ level, rule, node: this.#node, text, known: { volume } });
  }
}

function membersOf(volume: string, together: readonly string[] = []): string[] {
  return [...new Set([volume, ...together])].sort();
}

function kindOf(action: string): string {
  return isCopyKind(action) ? action : "manual";
}
