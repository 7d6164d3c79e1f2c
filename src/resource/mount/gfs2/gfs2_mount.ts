/** The `mount` resource for GFS2 on a shared volume, which several nodes mount at once. */
import { errorMessage } from "../../../base/errors.ts";
import type { LockNetwork } from "../../../config/lock_types.ts";
import type { MountResource } from "../../../config/types.ts";
import type { Member, Steps } from "../../../lockspace/lockspace_types.ts";
import {
  type Outcome,
  prepareMount,
  serveAdoptedMount,
  serveNewMount,
} from "../../../lockspace/membership.ts";
import { mountTable } from "../../../os/disk/mount_table.ts";
import { runningMs } from "../../../os/process/running_time.ts";
import { unlessAborted, waitAtMost, whenAborted, withTimeout } from "../../../os/process/timers.ts";
import type { Caveat } from "../../caveat.ts";
import type { Health, ResourceContext, StopResult } from "../../kind.ts";
import type { Earlier } from "../../preflight.ts";
import { LOCK_TABLE } from "../file_systems.ts";
import { MountKind } from "../mount.ts";
import type { Mounting } from "../mounting.ts";
import { withStallTimeout } from "../stall_timeout.ts";
import { BoardAccess } from "./board_access.ts";
import {
  checkDlm,
  configureDlm,
  hasLockspace,
  isLeaving,
  isUnjoined,
  refuseUnjoined,
  refuseUntil,
} from "./dlm.ts";
import { LockspaceDriver, MEMBERS_TIMEOUT_MS } from "./lockspace_driver.ts";

/** How long a helper program may take, and the kernel to leave the lockspace, in milliseconds. */
const TIMEOUT_MS = 20_000;

/** A command counts as idle if the device has had no I/O for this many milliseconds. */
const IDLE_MS = 5_000;

const FAULTS: Readonly<Record<Outcome, string | null>> = {
  unmounted: null,
  withdrawn: 'GFS2 has withdrawn after an error (for the cause, run "dmesg")',
  evicted: "the node was evicted from the volume",
};

/** The service of one lockspace. */
interface Service {
  readonly driver: LockspaceDriver;
  readonly abort: AbortController;
  readonly ended: Promise<void>;
}

/**
 * An ordinary mount whose lockspace the agent serves. GFS2 cannot be unmounted once it has lost its
 * device or its lockspace. The stop then fails at once, so that the group's self-fence resets the node.
 */
export class Gfs2MountKind extends MountKind {
  readonly #config: MountResource;
  readonly #context: ResourceContext;
  readonly #network: LockNetwork;
  #service: Service | null = null;
  /** The driver that waits for the other members before mount(8) runs. */
  #preparing: LockspaceDriver | null = null;
  /** Resolves when the last mount(8) has exited. */
  #lastMount = Promise.resolve();
  /** Why the lockspace is no longer served. */
  #fault: string | null = null;
  /** Whether a mount(8) or an umount(8) of the previous agent process may still be running. */
  #isInherited = false;
  /** Whether programs may be using the lockspace that is being served. */
  #isStarted = false;
  #hasRefusedLocks = false;

  constructor(config: MountResource, network: LockNetwork, context: ResourceContext) {
    // These options override the superblock, which may specify no locks or another cluster.
    const locks = ["lockproto=lock_dlm", `locktable=${LOCK_TABLE}`];
    super(
      { ...config, options: [...locks, config.options ?? []].flat().join(), fsck: "never" },
      context,
    );
    this.#config = config;
    this.#context = context;
    this.#network = network;
  }

  /** The service begins at once, because the stop of any later resource may need locks. */
  override inherit(): void {
    super.inherit();
    this.#isInherited = true;
    if (!hasLockspace() || isUnjoined()) return;
    this.#serve(this.#newDriver(), serveAdoptedMount(this.#self, randomId()));
    this.#isStarted = true;
  }

  override async preflight(before: Earlier, signal: AbortSignal): Promise<void> {
    await super.preflight(before, signal);
    await checkDlm(signal);
  }

  override async ready(): Promise<void> {
    await super.ready();
    await withTimeout(TIMEOUT_MS, checkDlm);
  }

  override async start(signal: AbortSignal): Promise<void> {
    await this.#refuseUnserved();
    if (hasLockspace() && this.#service === null) throw this.#stuck();
    await super.start(signal);
    [this.#isInherited, this.#isStarted] = [false, true];
  }

  protected override async mount(mounting: Mounting, signal: AbortSignal): Promise<void> {
    // The new service would take the lockspace of that process for its own.
    await unlessAborted(this.#lastMount, signal);
    const protocol = await this.#board.lockProtocol(signal);
    // The kernel would join the lockspace first, and the board would overwrite the other content.
    if (protocol === null) throw new Error(await mounting.explain("there is no GFS2 superblock"));
    if (protocol.startsWith("fsck_")) {
      const { volume } = this.#config;
      throw new Error(
        `a repair was interrupted. To finish it, run "bascule volume fsck ${volume}"`,
      );
    }
    await configureDlm(this.#self, this.#network.port, signal);
    const driver = this.#preparing = this.#newDriver();
    await driver.run(prepareMount(this.#self), signal, MEMBERS_TIMEOUT_MS)
      .finally(() => this.#preparing = null);
    this.#serve(driver, serveNewMount(this.#self, randomId()));
    // The kernel does not let mount(8) die while it waits for the other members.
    const cancel = () => driver.isCancelled = true;
    signal.addEventListener("abort", cancel);
    try {
      await mounting.mount();
    } catch (error) {
      throw driver.refusal === null ? error : new Error(driver.refusal);
    } finally {
      signal.removeEventListener("abort", cancel);
      cancel();
      this.#lastMount = refuseUntil(mounting.exited, () => this.#service !== null);
    }
  }

  /** Does not access the file system, because that waits while its locks are being recovered. */
  override async monitor(): Promise<Health> {
    const { path } = this.#config;
    if (this.#fault !== null) return { state: "failed", reason: this.#fault, hard: true };
    if (await this.#isMounted()) return { state: "running" };
    return { state: "stopped", reason: `GFS2 is not mounted on ${path}` };
  }

  caveat(): Caveat {
    const blocked = (this.#preparing ?? this.#service?.driver)?.watch.blocked(runningMs());
    return blocked ? { blocked } : {};
  }

  fail(): void {
    this.#abandon("its volume was disconnected");
  }

  override async stop(signal: AbortSignal, forced: boolean): Promise<StopResult> {
    if (forced && this.#context.leaseHolds?.() === false) this.fail();
    await this.#refuseUnserved();
    if (hasLockspace() && this.#service === null && !isLeaving(this.#self)) {
      this.#resetIfOrphaned();
      throw this.#stuck();
    }
    const stopping = super.stop(signal, forced);
    if (this.#isInherited) await this.#helpLeftCommand(stopping.catch(() => {}));
    const result = await stopping;
    await waitAtMost(TIMEOUT_MS, this.#service?.ended);
    if (hasLockspace() && !isUnjoined()) throw this.#stuck();
    this.#abandon("it was stopped");
    await refuseUnjoined();
    [this.#isInherited, this.#fault] = [false, null];
    return result;
  }

  /**
   * Lets a mount(8) or an umount(8) of the previous agent process end while `stopping` waits for it.
   * The command is assumed to await an answer if the file system is not mounted and the device is idle.
   */
  async #helpLeftCommand(stopping: Promise<unknown>): Promise<void> {
    const isOver = new AbortController();
    const driver = this.#service?.driver;
    const isWaiting = () => driver?.watch.mayWait(runningMs()) === true;
    await Promise.all([
      refuseUntil(stopping, () => this.#service !== null).finally(() => isOver.abort()),
      withStallTimeout(this.#config.device, isOver.signal, whenAborted, IDLE_MS, isWaiting)
        .then(async () => {
          if (isOver.signal.aborted || await this.#isMounted()) return;
          driver?.answerMissedRequest();
        }),
    ]);
  }

  async #isMounted(): Promise<boolean> {
    const { path } = this.#config;
    return (await mountTable()).findLast((mount) => mount.path === path)?.type === "gfs2";
  }

  #serve(driver: LockspaceDriver, steps: Steps<Outcome>): void {
    const abort = new AbortController();
    const ended = driver.run(steps, abort.signal)
      .then((outcome) => FAULTS[outcome])
      // The kernel may complete an unmount that the previous agent process has acknowledged.
      .catch((error) => hasLockspace() ? `its lockspace failed: ${errorMessage(error)}` : null)
      .catch((error) => `its lockspace cannot be examined: ${errorMessage(error)}`)
      .then((fault) => {
        if (abort.signal.aborted) return;
        [this.#service, this.#fault] = [null, fault];
        if (fault !== null) this.#giveUp(fault);
        this.#reportLocks();
      });
    [this.#service, this.#fault, this.#isStarted] = [{ driver, abort, ended }, null, false];
  }

  /** A mount that nobody serves, such as that of a backup, needs no reset until it has joined. */
  async #refuseUnserved(): Promise<void> {
    if (this.#service === null) await refuseUnjoined();
  }

  /** An orderly stop would wait for processes that cannot exit, and the other nodes with it. */
  #giveUp(fault: string): void {
    const [{ id, volume }, { volumes, log, died }] = [this.#config, this.#context];
    log("error", `${id}: ${fault}`);
    volumes(volume!).abandon!();
    died?.(fault);
  }

  #abandon(reason: string): void {
    if (this.#service === null) return;
    this.#service.abort.abort(reason);
    [this.#service, this.#fault] = [null, reason];
    this.#reportLocks();
  }

  /** This does not wait as the status does, because a health check may fail sooner. */
  #reportLocks(): void {
    const mayWait = this.#service?.driver.watch.mayWait(runningMs()) === true;
    this.#context.locksBlocked?.(this.#isStarted && mayWait);
  }

  /** The failed cleanup of a previous agent process's mount is no failed stop of the group. */
  #resetIfOrphaned(): void {
    const [{ id, volume }, { volumes, selfFence }] = [this.#config, this.#context];
    if (this.#fault !== null || volumes(volume!).health().state !== "stopped") return;
    this.#fault = "a previous agent process left it without its volume";
    selfFence?.(id);
  }

  #stuck(): Error {
    const { node } = this.#context;
    const why = this.#fault ?? (this.#service ? "its locks are in use" : "it has lost its volume");
    return new Error(`GFS2 cannot be unmounted because ${why}, so ${node} must be reset`);
  }

  #newDriver(): LockspaceDriver {
    const [{ id, volume }, { volumes, log }] = [this.#config, this.#context];
    return new LockspaceDriver({
      self: this.#self,
      port: this.#network.port,
      board: this.#board,
      writers: () => volumes(volume!).writers!(),
      watched: () => this.#reportLocks(),
      refusedLocks: () => {
        if (this.#hasRefusedLocks) return;
        this.#hasRefusedLocks = true;
        const fix = 'Configure the program to use flock, or see the note of "bascule check"';
        log("warning", `${id}: a POSIX (fcntl) lock was refused with ENOLCK. ${fix}`);
      },
    });
  }

  get #self(): Member {
    const { node } = this.#context;
    const { number, address } = this.#network.nodes.find(({ name }) => name === node)!;
    return { number, node, address };
  }

  get #board(): BoardAccess {
    const volume = this.#context.storage!.volumes.find(({ name }) => name === this.#config.volume)!;
    return new BoardAccess(volume.export.path, volume.name);
  }
}

/** The findings of `check --host` for a mount of GFS2. */
export async function gfs2Findings(): Promise<string[]> {
  await withTimeout(TIMEOUT_MS, checkDlm);
  return [];
}

function randomId(): string {
  return crypto.randomUUID().slice(0, 8);
}
