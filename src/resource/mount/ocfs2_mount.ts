/** The `mount` resource for OCFS2 on a shared volume, which several nodes mount at once. */
import { O2CB_INTERVAL, type O2cbConfig } from "../../config/lock_types.ts";
import type { MountResource } from "../../config/types.ts";
import { pause, withTimeout } from "../../os/process/timers.ts";
import type { Health, ResourceContext, StopResult } from "../kind.ts";
import { MissingPrerequisite } from "../process/prerequisite_watch.ts";
import { MountKind } from "./mount.ts";
import { checkO2cb, checkO2cbFree, configureO2cb, heartbeatsOf, stopHeartbeats } from "./o2cb.ts";
import type { Earlier } from "../preflight.ts";

/** How long a helper program may take, in milliseconds. */
const TIMEOUT_MS = 20_000;

/** An ordinary mount that configures o2cb first, and leaves no disk heartbeat running afterwards. */
export class Ocfs2MountKind extends MountKind {
  readonly #settings: O2cbConfig;
  readonly #node: string;
  readonly #volume: string;
  readonly #device: () => string | null;
  readonly #log: ResourceContext["log"];

  constructor(config: MountResource, settings: O2cbConfig, context: ResourceContext) {
    // With this option the kernel refuses a file system that was made without cluster locks.
    const options = ["heartbeat=local", config.options ?? []].flat().join(",");
    super({ ...config, options, fsck: "never" }, context);
    this.#settings = settings;
    this.#node = context.node;
    this.#log = context.log;
    this.#volume = config.volume!;
    this.#device = () => context.volumes(this.#volume).device?.()?.path ?? null;
  }

  override async preflight(before: Earlier, signal: AbortSignal): Promise<void> {
    await super.preflight(before, signal);
    await checkO2cb(signal);
  }

  override async start(signal: AbortSignal): Promise<void> {
    await this.#stopHeartbeats();
    await configureO2cb(this.#settings, this.#node, signal);
    const isNew = (await heartbeatsOf(this.#volume, this.#device())).length === 0;
    await super.start(signal);
    // The kernel arms its reset timer only at the next heartbeat. A node that wrote and then lost
    // the volume before that could never unmount, and would not be reset either.
    if (isNew) await pause(1.5 * O2CB_INTERVAL, signal);
  }

  override async ready(): Promise<void> {
    await super.ready();
    await withTimeout(TIMEOUT_MS, checkO2cb);
    await checkO2cbFree(this.#settings, this.#node);
    // A new mount would share the old heartbeat, which the other nodes cannot see.
    const [old] = await heartbeatsOf(this.#volume, this.#device());
    if (old === undefined) return;
    throw new MissingPrerequisite(
      `an earlier OCFS2 mount is still using ${old.device}. If that device is disconnected, ` +
        `o2cb is about to reset ${this.#node}`,
    );
  }

  override async stop(signal: AbortSignal, forced: boolean): Promise<StopResult> {
    const result = await super.stop(signal, forced);
    await this.#stopHeartbeats(({ message }) =>
      this.#log(
        "warning",
        `the OCFS2 heartbeat on volume ${this.#volume} is still running, so o2cb will reset ` +
          `${this.#node} if the device is disconnected: ${message}`,
      )
    );
    return result;
  }

  override async leftover(): Promise<Health> {
    await this.#stopHeartbeats();
    return await super.leftover();
  }

  /** A refusal is normal while the file system is mounted. */
  #stopHeartbeats(refused = (_: Error) => {}): Promise<void> {
    return withTimeout(
      TIMEOUT_MS,
      (signal) => stopHeartbeats(this.#volume, this.#device(), signal, refused),
    );
  }
}

/** The findings of `check --host` for a mount of OCFS2. */
export async function ocfs2Findings(): Promise<string[]> {
  await withTimeout(TIMEOUT_MS, checkO2cb);
  const isOff = async (name: string) =>
    (await Deno.readTextFile(`/proc/sys/kernel/${name}`)).trim() === "0";
  return !await isOff("panic") && !await isOff("panic_on_oops") ? [] : [
    "a fatal OCFS2 error would leave this machine hanging instead of rebooting it. Set " +
    "kernel.panic = 30 and kernel.panic_on_oops = 1 in /etc/sysctl.d",
  ];
}
