/** The flushes that a mount's stop must await, because they keep it busy and no signal interrupts them. */
import { errorMessage } from "../../base/errors.ts";
import type { MountResource } from "../../config/types.ts";
import { afterRunning } from "../../os/process/running_time.ts";
import { whenAborted } from "../../os/process/timers.ts";
import { permitOf, revoke, tryRevoke } from "../flush/permit.ts";
import { childEnvironment, type ResourceContext } from "../kind.ts";
import { Child } from "../process/child.ts";

/** The share of `stop_timeout` for which a forced stop waits for a flush. */
const FORCED_SHARE = 0.6;

/** The flusher's flushes of one mount, and the one before a switchover. */
export class MountFlushes {
  readonly #config: MountResource;
  readonly #context: ResourceContext;
  readonly #permit: string | undefined;
  #command: Promise<unknown> | null = null;

  constructor(config: MountResource, context: ResourceContext) {
    this.#config = config;
    this.#context = context;
    this.#permit = context.runtimeDir && permitOf(context.runtimeDir, config.path);
  }

  /** Runs sync(1). The flusher may be resting, or may be turned off. */
  async flushNow(): Promise<void> {
    const { id, path } = this.#config;
    const environment = childEnvironment(this.#context, id);
    const sync = { command: ["sync", "-f", path], environment, onLine: () => {} };
    await (this.#command ??= Child.spawn(sync)
      .then((child) => child.exited.then(() => child.outputEnded()))
      .catch((error) => this.#context.log("warning", `${id}: cannot flush: ${errorMessage(error)}`))
      .finally(() => this.#command = null));
  }

  /** Prevents further flushes and returns true, unless one is in progress. */
  tryEnd(): boolean {
    return (this.#permit === undefined || tryRevoke(this.#permit)) && this.#command === null;
  }

  /** Calls `expire` if a flush uses up most of a forced stop, which needs the rest to unmount. */
  limit(expire: () => void): Disposable {
    const cancel = afterRunning(FORCED_SHARE * this.#config.stopTimeout, () => {
      // The stop meets the same error, and reports it.
      Promise.try(() => this.tryEnd() || expire()).catch(() => {});
    });
    return { [Symbol.dispose]: cancel };
  }

  /** Like `tryEnd`, but waits for the flushes in progress until the signal is aborted. */
  async end(signal: AbortSignal): Promise<boolean> {
    if (this.#permit !== undefined) await revoke(this.#permit, signal);
    if (this.#command !== null) await Promise.race([this.#command, whenAborted(signal)]);
    return this.tryEnd();
  }
}
