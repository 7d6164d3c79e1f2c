/** The operations in progress on one group's resources, and the checks that surround them. */
import { providesVolume, runsPrograms } from "../../config/constraints/kind_traits.ts";
import { MountWatch, type WatchPorts } from "../strays/mount_watch.ts";
import { PortCopies, type ProfileContext } from "../strays/port_copies.ts";
import { StartChecks } from "../strays/start_checks.ts";
import { HUNG_STOPS } from "./hang.ts";
import { HealthChecks, type HealthPorts } from "./health_checks.ts";
import { perform, type Performer } from "./perform.ts";
import type { Finished, RunnerEffect, RunnerEvent } from "./runner_types.ts";
import { interruptRehearsal } from "../process/rehearsed.ts";

interface Ports
  extends
    Omit<WatchPorts, "note" | "node" | "runtimeDir" | "providers">,
    HealthPorts,
    Pick<Performer, "prerequisites" | "evidence"> {
  context(): ReturnType<HealthPorts["context"]> & ProfileContext;
  feed(event: RunnerEvent): void;
  /** See `ClientConnections.beforeStop`. */
  beforeStop(index: number, signal: AbortSignal, extend: Performer["extend"]): Promise<void> | null;
}

/** Carries out the runner's effects `run` and `abort`. */
export class Operations {
  readonly checks: StartChecks;
  readonly mounts: MountWatch;
  readonly health: HealthChecks;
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
    this.health = new HealthChecks(ports);
    this.#ports = ports;
  }

  /** Never rejects. `isPartial` is true if only the group's volumes are being started. */
  async run(
    effect: RunnerEffect & { type: "run" },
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
    const isAdoption = action === "start" && left === true;
    const isChecked = action === "start" && !left && !isPartial;
    const killsProcesses = action === "stop" && this.health.isHung(member) &&
      HUNG_STOPS[config.kind] === "killProcesses";
    const performer: Performer = {
      resource: kind,
      config,
      guard: runsPrograms(config) ? guard : undefined,
      prerequisites: this.#ports.prerequisites,
      evidence: this.#ports.evidence,
      onlyAdopts: isAdoption && !providesVolume(config.kind),
      excuse: () => this.#ports.feed({ type: "lost", resources: [resource] }),
      checks: isChecked ? this.checks.before(resource, controller.signal, extend) : null,
      drain: action === "stop" ? this.#ports.beforeStop(resource, controller.signal, extend) : null,
      hungProcesses: killsProcesses ? () => this.health.processesOf(member) : undefined,
      log: (text) => this.#ports.note("stop-failed", text, resource),
      extend,
    };
    let result = await this.mounts.around(
      member,
      isAdoption ? "adoption" : action === "forcedStop" ? "stop" : action,
      () => perform(performer, action, controller.signal),
    );
    if (action === "start") this.health.begin(member, isAdoption ? "found" : "started");
    if (action === "monitor") {
      result = await this.health.complete(effect, result, controller.signal, extend);
    }
    if (isChecked) this.checks.withdrawPermits();
    this.#running.delete(operation);
    return result;
  }

  abort(operation: number, reason: string): void {
    this.#running.get(operation)?.abort(reason);
  }

  close(): void {
    this.mounts.close();
    for (const controller of this.#running.values()) controller.abort("the agent is shutting down");
  }
}
