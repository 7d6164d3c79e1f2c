/** Starts the rehearsals of this node one at a time, keeps their results, and deletes their snapshots. */
import { createHash } from "node:crypto";
import { statePath } from "../../base/state_entries.ts";
import { readState } from "../../os/disk/read_state.ts";
import { present } from "../../backup/schedule/age_file.ts";
import type { ScheduleContext } from "../../backup/schedule/schedule_context.ts";
import { errorMessage } from "../../base/errors.ts";
import {
  planRehearsal,
  type RehearsalPlan,
  type RehearsalSource,
  whyNoRehearsal,
} from "../../config/constraints/rehearsal_plan.ts";
import type { Config, GroupConfig } from "../../config/types.ts";
import { LazyFile } from "../../os/disk/lazy_file.ts";
import { cgroupDirectory, cgroupNameOf, destroyCgroup } from "../../os/process/cgroup.ts";
import { waitAtMost } from "../../os/process/timers.ts";
import type { LogEvent } from "../../protocol/messages.ts";
import { providersOf } from "../../resource/preflight.ts";
import { interruptRehearsal, registerRehearsal } from "../../resource/process/rehearsed.ts";
import { isRehearsalSnapshot, REHEARSAL } from "../../snapshot/names.ts";
import {
  rehearsalRecord,
  type RehearsalResult,
  type RehearsalStatus,
  type RehearseCommand,
  resultText,
} from "../../status/rehearsal_status.ts";
import type { StatusDocument } from "../../status/types.ts";
import type { LayerCommand } from "../../volume/layer_types.ts";
import type { VolumeReport } from "../../volume/types.ts";
import { list, name, object } from "../../wire/shape.ts";
import { RehearsalHistory, whyNotNow } from "./rehearsal_history.ts";
import { underPolicy } from "./security_policy.ts";

/** Milliseconds: the default time limit, and the pause between attempts to delete a snapshot. */
const [TIMEOUT, DELETION] = [1_800_000, 5000];

const digested = object({ digest: name }, "drop");
const storedRecords = list((value, path) => (
  { ...digested(value, path), record: rehearsalRecord(value, path) }
));

/** Lists and deletes the snapshots of this node's volumes. */
interface Stores {
  report(volume: string): VolumeReport | null;
  operate(volume: string, order: LayerCommand): Promise<unknown>;
}

interface Entry {
  readonly history: RehearsalHistory;
  /** A digest of the plan. Results are forgotten when it changes. */
  readonly digest: string;
  readonly plan: RehearsalPlan;
  group: GroupConfig;
  latest?: NonNullable<RehearsalStatus["latest"]>;
}

/** The rehearsals of all groups. It has no timer, but follows the evaluations of the health. */
export class Rehearsals {
  readonly #context: ScheduleContext;
  readonly #node: string;
  readonly #volumes: Stores;
  readonly #note: (note: LogEvent) => void;
  readonly #file: LazyFile;
  /** The name of the cgroup, and the beginning of the names of this node's snapshots. */
  readonly #name: string;
  #entries: Entry[] = [];
  #config: Config | undefined;
  #running: Entry | undefined;
  /** The snapshot that is in use. */
  #snapshot: string | undefined;
  #deleteAt = 0;
  #closed = false;

  constructor(
    context: ScheduleContext,
    node: string,
    volumes: Stores,
    note: (note: LogEvent) => void,
  ) {
    this.#context = context;
    this.#node = node;
    this.#volumes = volumes;
    this.#note = note;
    const path = statePath(context.config.paths.state, "rehearsals.json");
    this.#file = new LazyFile(path);
    this.#name = REHEARSAL + digestOf([node, path]);
    // A damaged file counts as empty, so a schedule rehearses again.
    for (const { digest, record } of readState(path, storedRecords) ?? []) {
      const entry = this.#entry(record.group, record.source);
      if (entry && entry.digest === digest) entry.history.record = record;
    }
    void this.#removeCgroup();
  }

  /** The field of the status document. */
  get status(): Pick<StatusDocument, "rehearsals"> {
    const rehearsals = this.#entries.map(({ history: { record, overdue }, latest }) => (
      { ...record, ...(overdue && { overdue }), ...(latest && { latest }) }
    ));
    return rehearsals.length === 0 ? {} : { rehearsals };
  }

  /** Returns an error, or null as soon as the rehearsal has begun. */
  command({ group, source, id, cancel }: RehearseCommand): string | null {
    if (cancel) {
      if (this.#running?.latest?.id === id) interruptRehearsal("it was cancelled");
      return null;
    }
    const entry = this.#entry(group, source);
    if (entry === undefined) return `${this.#node} is not a candidate for group ${group}`;
    const why = whyNoRehearsal(entry.plan, source, this.#context.config.volumes) ??
      this.#whyNotNow(entry) ??
      (this.#running && `${this.#node} is already rehearsing ${this.#running.group.name}`);
    if (why) return `group ${group} cannot be rehearsed: ${why}`;
    void this.#run(entry, id);
    return null;
  }

  /** Called after the context has received a new status document. */
  observe({ groups, maintenance }: StatusDocument): void {
    if (this.#config !== this.#context.config) this.#follow(this.#config = this.#context.config);
    if (maintenance) interruptRehearsal("maintenance mode has begun");
    if (!this.#running && performance.now() >= this.#deleteAt) void this.#deleteSnapshots();
    const due = this.#entries.filter((entry) => {
      const { history, group: { name, rehearsal = {} } } = entry;
      const { owner, state } = groups.find((each) => each.name === name) ?? {};
      if (entry === this.#running && owner === this.#node && state !== "stopped") {
        interruptRehearsal(`the cluster is starting ${name}`);
      }
      if (owner === this.#node && state === "running" && history.groupStarted()) this.#save();
      const every = history.record.source === "backup" ? rehearsal.backupEvery : rehearsal.every;
      const isOnDuty = every !== undefined && state === "running" && !this.#whyNotNow(entry);
      return history.isDue(isOnDuty ? every : undefined, rehearsal.timeout ?? TIMEOUT, present());
    });
    const [next] = due.sort((one, other) => one.history.endedAt - other.history.endedAt);
    if (next && !this.#running) void this.#run(next, crypto.randomUUID());
  }

  close(): void {
    this.#closed = true;
    interruptRehearsal("the agent is stopping");
  }

  #follow({ groups }: Config): void {
    this.#entries = this.#entries.filter((entry) => {
      const now = this.#create(entry.group.name, entry.history.record.source);
      entry.group = now?.group ?? entry.group;
      return now?.digest === entry.digest;
    });
    if (this.#running && !this.#entries.includes(this.#running)) {
      interruptRehearsal("the group's configuration has changed");
    }
    for (const { name, rehearsal } of groups) {
      if (rehearsal?.every) this.#entry(name, "snapshot");
      if (rehearsal?.backupEvery) this.#entry(name, "backup");
    }
  }

  #entry(name: string, source: RehearsalSource): Entry | undefined {
    const known = this.#entries.find(({ history: { record } }) =>
      record.group === name && record.source === source
    );
    const entry = known ?? this.#create(name, source);
    if (entry && !known) this.#entries.push(entry);
    return entry;
  }

  #create(name: string, source: RehearsalSource): Entry | undefined {
    const { groups } = this.#context.config;
    const group = groups.find((each) => each.name === name);
    if (!group?.candidates.includes(this.#node)) return undefined;
    const plan = planRehearsal(group, providersOf(groups, name, this.#node));
    const history = new RehearsalHistory({ group: name, source });
    return { group, plan, digest: digestOf(plan), history };
  }

  #whyNotNow({ group, plan, history: { record } }: Entry): string | null {
    const { document } = this.#context;
    if (document === null || this.#closed) return "the agent is starting or stopping";
    return whyNotNow(document, group.name, record.source === "snapshot" ? plan.volumes : []);
  }

  async #run(entry: Entry, id: string): Promise<void> {
    const { history, history: { record } } = this.#running = entry;
    const plan = underPolicy(entry.plan);
    const steps = plan.omitted.map(({ id, reason }) => `${id} is not rehearsed, because ${reason}`);
    entry.latest = { id, steps };
    const [abort, node, omitted] = [new AbortController(), this.#node, plan.omitted];
    const work = this.#supervise({ ...entry, plan }, abort.signal, (step) => steps.push(step))
      .catch((error): RehearsalResult => ({ outcome: "impossible", reason: errorMessage(error) }));
    registerRehearsal(abort, work);
    const result = await work;
    this.#snapshot = undefined;
    if (!this.#closed) await waitAtMost(DELETION, this.#deleteSnapshots());
    history.ended(result, omitted.map(({ id }) => id), present());
    [entry.latest, this.#running] = [{ id, steps, result }, undefined];
    if (this.#closed) return;
    this.#save();
    const [level, rule] = result.outcome === "failed" || result.outcome === "impossible"
      ? ["warning", "rehearsal-error"] as const
      : ["info", "rehearsal-ended"] as const;
    const text = [resultText(record, node, result), ...result.output ?? []].join("; ");
    this.#note({ level, rule, group: record.group, node, text, known: {} });
  }

  async #supervise(entry: Entry, signal: AbortSignal, onStep: (text: string) => void) {
    const { plan, group: { rehearsal }, history: { record: { group, source } } } = entry;
    const { superviseRehearsal } = await import("./rehearsal_process.ts");
    await this.#removeCgroup();
    const snapshot = this.#snapshot = `${this.#name}-${crypto.randomUUID().slice(0, 8)}`;
    return await superviseRehearsal(
      { config: this.#context.config, node: this.#node, group, source, plan, snapshot },
      { cgroupName: this.#name, timeout: rehearsal?.timeout ?? TIMEOUT, signal, onStep },
    );
  }

  /** Removes the cgroup that a previous agent process has left. */
  async #removeCgroup(): Promise<void> {
    const directory = cgroupDirectory(`${cgroupNameOf("self")}/${this.#name}`);
    if (directory !== null) await destroyCgroup(directory);
  }

  /** Deletes this node's snapshots on both replicas, and those of a peer that may never return. */
  async #deleteSnapshots(): Promise<void> {
    this.#deleteAt = Infinity;
    for (const { name: volume } of this.#context.config.volumes) {
      const { snapshots = [], peer } = this.#volumes.report(volume)?.store ?? {};
      const names = [...snapshots, ...peer?.snapshots ?? []].map(({ name }) => name);
      for (const name of new Set(names.filter(isRehearsalSnapshot))) {
        if (name === this.#snapshot || peer !== undefined && !name.startsWith(this.#name)) continue;
        await this.#volumes.operate(volume, { what: "delete", name });
      }
    }
    this.#deleteAt = performance.now() + DELETION;
  }

  #save(): void {
    const records = this.#entries.map(({ history, digest }) => ({ ...history.record, digest }));
    this.#file.keep(JSON.stringify(records));
  }
}

function digestOf(value: unknown): string {
  return createHash("sha256").update(JSON.stringify(value)).digest("hex").slice(0, 8);
}
