/**
 * The `volume` resource. Starting it makes the replica Primary and serves it, and stopping it makes
 * the replica Secondary.
 */
import type { AttachmentResource, VolumeResource } from "../../config/types.ts";
import type { Health, ResourceContext, ResourceKind, StopResult, VolumeControl } from "../kind.ts";
import { MissingPrerequisite } from "../process/prerequisite_watch.ts";

/** Implements `"volume:NAME"` and attachments to shared volumes. */
export class VolumeKind implements ResourceKind {
  readonly isWatched = true;
  readonly #currentControl: () => VolumeControl;

  constructor(config: VolumeResource | AttachmentResource, context: ResourceContext) {
    this.#currentControl = () => context.volumes(config.volume);
  }

  /** A push may change the settings of the volume without replacing this resource. */
  get #control(): VolumeControl {
    return this.#currentControl();
  }

  inherit(): void {
    this.#control.inherit?.();
    this.#control.device?.()?.inherit?.();
  }

  /** The agent checks its volumes itself, in `agent/groups/readiness.ts`. */
  preflight(): void {}

  prepareHandover(): Promise<void> {
    this.#control.prepareLink?.();
    return Promise.resolve();
  }

  async start(signal: AbortSignal): Promise<void> {
    // An export that cannot listen ends the data plane, and the stop after that is not clean.
    if (this.#control.takenPort) await orAborted(signal, this.ready());
    await orAborted(signal, this.#control.promote(signal));
  }

  async ready(): Promise<void> {
    const taken = await this.#control.takenPort?.();
    if (taken) throw new MissingPrerequisite(taken, { fault: "port-taken" });
  }

  async flush(): Promise<void> {
    await this.#control.flush?.();
  }

  stop(signal: AbortSignal, forced: boolean): Promise<StopResult> {
    return orAborted(signal, this.#control.demote(forced, signal));
  }

  fail(): void {
    void this.#control.device?.()?.fail();
  }

  monitor(_signal: AbortSignal): Promise<Health> {
    return Promise.resolve(this.#control.health());
  }
}

/** Settles like `promise`, but rejects as soon as the signal is aborted. */
export function orAborted<T>(signal: AbortSignal, promise: Promise<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    const abort = () => reject(new Error(`aborted: ${signal.reason}`));
    if (signal.aborted) abort();
    signal.addEventListener("abort", abort, { once: true });
    promise.then(resolve, reject).finally(() => signal.removeEventListener("abort", abort));
  });
}
