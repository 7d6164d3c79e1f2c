/** A group runner's side of an adoption, as the successor of an agent process and as a predecessor. */
import { providesVolume } from "../../config/constraints/kind_traits.ts";
import type { ResourceConfig } from "../../config/types.ts";
import type { GroupRecord } from "../../protocol/messages.ts";
import type { Runner } from "./runner.ts";
import type { ResourceState, Standing } from "./runner_types.ts";

/** A group that is starting or stopping resources in this epoch. */
export interface ChangingGroup {
  readonly epoch: number;
  readonly standings: readonly Standing[];
}

/** The options for starting a group. */
export interface StartOptions {
  /** Whether to adopt the resources, which the previous agent process left running. */
  readonly adopts?: boolean;
  /** For an adoption: the state of each resource, if they were not all running. */
  readonly standings?: readonly Standing[] | undefined;
  /** If set, only the volumes with these names are started. */
  readonly part?: readonly string[] | undefined;
}

interface Ports {
  readonly node: string;
  readonly runner: Runner;
  resources(): readonly ResourceConfig[];
  inherit(index: number, isInterrupted: boolean): void;
  warn(text: string, index: number): void;
}

/**
 * The leftover resources may be blocked on devices that have not been reconnected yet. Disconnecting
 * those devices would lose cached writes, so an orderly stop of the group is postponed until then.
 */
export class Adoption {
  /** Whether the resources of the previous agent process are being adopted. */
  isActive = false;
  readonly #ports: Ports;
  /** The ids of the inherited volumes whose devices have not been reconnected yet. */
  readonly #cutOff = new Set<string>();
  /** The kind of the stop since the last start of the group. */
  #stop: "postponed" | "orderly" | "forced" | null = null;
  /** Whether the group has been started, and has neither stopped since nor lost its devices. */
  #isAdoptable = false;
  #epoch = 0;

  constructor(ports: Ports) {
    this.#ports = ports;
  }

  /** Called at each start of the group. Without `standings`, all resources were left running. */
  begin(
    { epoch, bare }: GroupRecord,
    { adopts = false, standings = [], part }: StartOptions,
  ): void {
    const { node } = this.#ports;
    [this.isActive, this.#stop, this.#epoch] = [adopts, null, epoch];
    // A resync has no clients, and the next agent process would take it for the whole group.
    this.#isAdoptable = part === undefined || bare === true;
    for (const [index, { id, kind }] of adopts ? this.#ports.resources().entries() : []) {
      const standing = standings[index] ?? "left";
      if (standing !== "stopped") this.#ports.inherit(index, standing === "interrupted");
      if (standing === "left" && providesVolume(kind)) this.#cutOff.add(id);
      if (standing !== "interrupted") continue;
      const text = `${id} was starting or stopping when the previous agent process on ${node} ` +
        "ended. It will be stopped, and then started again unless the group is stopping";
      this.#ports.warn(text, index);
    }
  }

  /** Called when a resource has started. */
  started(id: string): void {
    this.#cutOff.delete(id);
  }

  /** Records a request to stop the group. Returns whether the stop must wait for `isStopDue`. */
  postponesStop(forced: boolean): boolean {
    if (forced || this.#stop === "forced") this.#stop = "forced";
    else this.#stop = this.#isReconnecting ? "postponed" : "orderly";
    return this.isStopPostponed;
  }

  /** Called when the stop begins. Returns whether any device has not been reconnected. */
  end(): boolean {
    const isCutOff = this.#cutOff.size > 0;
    this.#cutOff.clear();
    this.isActive = false;
    this.#isAdoptable &&= !isCutOff && this.#stop !== "forced";
    return isCutOff;
  }

  /** Called when the stop has ended. Whatever has survived it is swept. */
  stopped(): void {
    this.#isAdoptable &&= this.#stop === null;
  }

  /** Whether a stop is waiting. No resource may start meanwhile. */
  get isStopPostponed(): boolean {
    return this.#stop === "postponed";
  }

  get isStopDue(): boolean {
    return this.isStopPostponed && !this.#isReconnecting;
  }

  /** Whether any volume is still being adopted. */
  get awaitsVolumes(): boolean {
    if (this.#cutOff.size === 0) return false;
    const { runner, resources } = this.#ports;
    return runner.states().some((state, index) =>
      state === "starting" && this.#cutOff.has(resources()[index]!.id)
    );
  }

  /** Whether an adoption is in progress that has no resource to stop or to start. */
  get keepsAll(): boolean {
    return this.isActive && this.#ports.runner.standings().every((each) => each === "left");
  }

  /** Describes a group that is not steady, if the next agent process can adopt it. */
  forSuccessor(): ChangingGroup | undefined {
    const standings = this.#ports.runner.standings();
    const isLeft = this.#isAdoptable && standings.some((each) => each !== "stopped");
    return isLeft ? { epoch: this.#epoch, standings } : undefined;
  }

  /** A failed volume or a lost lease would keep the stop waiting indefinitely. */
  get #isReconnecting(): boolean {
    const { runner, resources } = this.#ports;
    const hasFailed = (state: ResourceState, index: number) =>
      state === "failed" && providesVolume(resources()[index]!.kind);
    return this.awaitsVolumes && !runner.states().some(hasFailed) && !runner.isSuspended;
  }
}
