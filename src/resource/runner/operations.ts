/** The operations in progress on one group's resources, and the checks that surround them. */
import { providesVolume, runsPrograms } from "../../config/constraints/kind_traits.ts";
import { type FlushContext, GroupFlushes } from "../flush/group_flushes.ts";
import { MountWatch, type WatchPorts } from "../strays/mount_watch.ts";
import { PortCopies, type ProfileContext } from "../strays/port_copies.ts";
import { StartChecks } from "../strays/start_checks.ts";
import { IDLE_STOP_TIME } from "./hang.ts";
import { HealthChecks, type HealthPorts } from "./health_checks.ts";
import { perform, type Performer } from "./perform.ts";
import type { Finished, RunnerEffect, RunnerEvent } from "./runner_types.ts";
import { ServiceProbe } from "./service_probe.ts";
import { StartTimes } from "./start_times.ts";
import { type HungStop, watchStart } from "./work_watch.ts";
import { killProcess } from "../../os/process/process.ts";
import { interruptRehearsal } from "../process/rehearsed.ts";

interface Ports
  extends
    Omit<WatchPorts, "note" | "node" | "runtimeDir" | "providers">,
    HealthPorts,
    Pick<Performer, "prerequisites" | "evidence"> {
  context(): ReturnType<HealthPorts["context"]> & ProfileContext & FlushContext;
  feed(event: RunnerEvent): void;
  /** See `ClientConnections.beforeStop`. */
  beforeStop(index: number, signal: AbortSignal, extend: Performer["extend"]): Promise<void> | null;
}

type Run = RunnerEffect & { type: "run" };

/** Carries out the runner's effects `run` and `abort`. */
export class Operations {
  readonly checks: StartChecks;
  readonly mounts: MountWatch;
  readonly flushes: GroupFlushes;
  readonly health: HealthChecks;
  readonly startTimes: StartTimes;
  readonly #ports: Ports;
  readonly #running = new Map<number, AbortController>();

  constructor(ports: Ports) {
    const place = {
      node: () => ports.context().node,
      providers: () => ports.context().providers?.() ?? [],
      runtimeDir: () => ports.context().runtimeDir,
    };
    const copies = new PortCopies(() => ({ ...ports.context(), guard: undefined }));
    this.checks = new StartChecks({ ...ports, ...place }, copies);
    this.mounts = new MountWatch({ ...ports, ...place });
    this.flushes = new GroupFlushes(ports);
    this.startTimes = new StartTimes(ports);
    this.health = new HealthChecks(ports, this.startTimes);
    this.#ports = ports;
  }

  /** Never rejects. `isPartial` is true if only the group's volumes are being started. */
  async run(
    effect: Run,
    guard: Performer["guard"],
    isPartial: boolean,
  ): Promise<Finished> {
    const { operation, resource, action, left } = effect;
    const controller = new AbortController();
    this.#running.set(operation, controller);
    const member = this.#ports.members()[resource]!;
    const { config, kind } = member;
    if (action !== "monitor") {
      interruptRehearsal(
        `the cluster is ${action === "start" ? "starting" : "stopping"} ${config.id}`,
      );
    }
    const extend = (milliseconds: number) =>
      this.#ports.feed({ type: "stalled", operation, milliseconds });
    const isStop = action === "stop" || action === "forcedStop";
    const isAdoption = action === "start" && left === true;
    const isChecked = action === "start" && !left && !isPartial;
    const isWatched = isChecked && runsPrograms(config);
    const performer: Performer = {
      resource: kind,
      config,
      guard: runsPrograms(config) ? guard : undefined,
      prerequisites: this.#ports.prerequisites,
      evidence: this.#ports.evidence,
      onlyAdopts: isAdoption && !providesVolume(config.kind),
      excuse: () => this.#ports.feed({ type: "lost", resources: [resource] }),
      checks: isChecked ? this.checks.before(resource, controller.signal, extend) : null,
      drain: isStop ? this.#beforeStop(effect, controller.signal, extend) : null,
      hung: effect.ifIdle && this.#hungStop(effect),
      leastStartTime: isWatched ? this.startTimes.least(config.id, "action") : 0,
      extend,
    };
    const act = () => perform(performer, action, controller.signal);
    let result = await this.mounts.around(
      member,
      isAdoption ? "adoption" : action === "forcedStop" ? "stop" : action,
      isWatched ? () => this.#learnFrom(act, resource, controller.signal) : act,
    );
    const isUp = !isStop && result.failure === undefined && !controller.signal.aborted;
    if (isUp) void this.flushes.begin(member);
    if (action === "start") this.health.begin(member, isAdoption ? "found" : "started");
    if (action === "monitor") {
      result = await this.health.complete(effect, result, controller.signal, extend);
    }
    if (isChecked) this.checks.withdrawPermits();
    this.#running.delete(operation);
    return result;
  }

  #beforeStop(
    { resource, action }: Run,
    signal: AbortSignal,
    extend: Performer["extend"],
  ): Promise<unknown> | null {
    const forced = action === "forcedStop";
    const flush = this.flushes.end(this.#ports.members()[resource]!, signal, forced);
    const clients = forced ? null : this.#ports.beforeStop(resource, signal, extend);
    return flush === null ? clients : Promise.all([flush, clients]);
  }

  async #learnFrom(
    start: () => Promise<Finished>,
    index: number,
    signal: AbortSignal,
  ): Promise<Finished> {
    const member = this.#ports.members()[index]!;
    const probe = new ServiceProbe(member, this.#ports.context());
    const { result, attempt } = await watchStart(probe, member.config.startTimeout, signal, start);
    this.startTimes.record(member.config, index, "action", attempt);
    return result;
  }

  #hungStop({ operation, resource, ifIdle }: Run): HungStop {
    const member = this.#ports.members()[resource]!;
    return {
      probe: new ServiceProbe(member, this.#ports.context()),
      isFrozen: () => this.#ports.context().leaseHolds?.() === false,
      isStorageStalled: async () => await this.health.stalledStorage() !== undefined,
      idle: (processes) => {
        if (ifIdle === "forcedStop") return this.#ports.feed({ type: "idle", operation });
        if (processes.length === 0) return;
        for (const each of processes) killProcess(each, "SIGKILL");
        const text = `${member.config.id} does not answer, and has done no work for ` +
          `${IDLE_STOP_TIME / 1000} s of its stop. It was sent SIGKILL`;
        this.#ports.note("stop-failed", text, resource);
      },
    };
  }

  forgetFailures(): void {
    this.health.forgetFailures();
    this.flushes.acknowledge();
  }

  abort(operation: number, reason: string): void {
    this.#running.get(operation)?.abort(reason);
  }

  close(): void {
    this.mounts.close();
    this.flushes.close();
    this.startTimes.close();
    for (const controller of this.#running.values()) controller.abort("the agent is shutting down");
  }
}
