/**
 * The `vm` resource: a transient libvirt domain.
 *
 * libvirt starts QEMU outside the group's cgroup. The domain is therefore created paused, and is
 * resumed only when the guard knows its process. A guest that has migrated is resumed in the same way.
 */
import type { VmResource } from "../../config/types.ts";
import { isRunning, type ProcessIdentity } from "../../os/process/process.ts";
import type { Health, ResourceContext, ResourceKind, StopResult } from "../kind.ts";
import { isWithin } from "../mount/mount_table.ts";
import { EndWatch } from "../process/end_watch.ts";
import { question } from "../process/question.ts";
import { Lacking } from "../process/lacking.ts";
import { LOOK_INTERVAL, pause, within } from "../process/process_group.ts";
import { checkDisks, checkLibvirt, hasLocalFile } from "./definition.ts";
import { destroy, ensureRunning, qemuOf, stateOf, virsh } from "./domain.ts";
import { runningMs } from "../../os/process/running_time.ts";
import { type Earlier, mayBringAnything } from "../preflight.ts";

/** A guest that is still booting ignores the power button, so it is pressed again. In milliseconds. */
const SHUTDOWN_INTERVAL = 5_000;
/** The time in which a repeated disk request fails again, in milliseconds. */
const RETRY_TIME = 300;
/** QEMU begins to reconnect to an NBD export at the first retry, which therefore still fails. */
const RETRIES = 3;
/** How long I/O errors may persist, in milliseconds. QEMU waits up to 16 s between its connections. */
const IO_PATIENCE = 30_000;
/** The time limit of the first resume, which skips the query of the state to keep the pause short. */
const FIRST_RESUME = 5_000;
const IO_ERROR = "paused (I/O error)";
const BROKEN = /^crashed|^paused \((I\/O error|crashed|watchdog)\)/;
/** A migration has ended without a result, because the agent or the libvirt daemon was restarted. */
const STRANDED = /^paused \((migrating|unknown|api error)\)/;

/** `"vm:NAME"`. */
export class VmKind implements ResourceKind {
  readonly #config: VmResource;
  readonly #context: ResourceContext;
  readonly #watch: EndWatch;
  /** The state of the domain, or "" if libvirt fails or is slow, which is no reason for a reboot. */
  readonly #ask: () => Promise<string>;
  /** The process of the group's guest. Any other paused domain has stale memory, and is never resumed. */
  #own: ProcessIdentity | undefined;
  /** Since when every health check has found the guest paused by an I/O error. */
  #stalledSince: number | null = null;
  /** libvirt continues to create a domain after `virsh` has been killed. */
  #isCreating = false;

  constructor(config: VmResource, context: ResourceContext) {
    this.#config = config;
    this.#context = context;
    this.#watch = new EndWatch(this, config, context);
    const tend = () => within(config.monitorTimeout, (limit) => this.#tend(limit)).catch(() => "");
    this.#ask = question(tend, "", config.monitorTimeout / 4);
  }

  inherit(): void {
    this.#own = qemuOf(this.#config.name);
  }

  async preflight(before: Earlier, signal: AbortSignal): Promise<void> {
    if (hasLocalFile(this.#config, before)) await this.#checkDefinition();
    if (before.some((each) => each.kind !== "vm" && mayBringAnything(each))) return;
    await checkLibvirt(this.#config, signal);
  }

  async start(signal: AbortSignal): Promise<void> {
    const { name } = this.#config;
    const { guard, migration } = this.#context;
    if (this.#guest === undefined) {
      const qemu = migration?.claimArrival() && qemuOf(name) || await this.#create(signal);
      await guard?.admit(signal);
      this.#enclose(qemu);
      try {
        await within(FIRST_RESUME, (limit) => this.#resume(AbortSignal.any([signal, limit])))
          .catch(() => ensureRunning(name, qemu, guard?.enclosure(), signal));
      } catch (error) {
        // The stop that follows would wait for a shutdown that libvirt cannot request.
        if (!signal.aborted) await destroy(name, qemu);
        throw error;
      }
    }
    this.#watch.begin(this.#own!.pid);
  }

  async ready(signal: AbortSignal): Promise<void> {
    const isOnMount = this.#context.mounts?.some((path) => isWithin(this.#config.xml, path));
    if (!isOnMount) await this.#checkDefinition();
    // A daemon that hangs must not delay the failover by a full start_timeout for each restart.
    await within(
      this.#config.startTimeout / 4,
      (limit) => checkLibvirt(this.#config, AbortSignal.any([signal, limit])),
    );
  }

  async stop(signal: AbortSignal, forced: boolean): Promise<StopResult> {
    const { name } = this.#config;
    this.#watch.end();
    if (!forced) await this.#context.migration?.cancel();
    const qemu = this.#qemu;
    if (qemu !== undefined && !forced) await this.#shutDown(qemu, signal);
    if (qemu !== undefined || this.#isCreating) await destroy(name, qemu);
    this.#isCreating = false;
    this.#own = undefined;
    this.#stalledSince = null;
    return { clean: true };
  }

  async monitor(): Promise<Health> {
    const { name } = this.#config;
    const isLeaving = () => this.#context.migration?.isLeaving === true;
    const state = isLeaving() || this.#qemu === undefined ? "" : await this.#ask();
    if (isLeaving()) return { state: "running" };
    const details = `For details, see /var/log/libvirt/qemu/${name}.log`;
    const qemu = this.#qemu;
    if (qemu === undefined) {
      return { state: "stopped", reason: `the guest has powered off or crashed. ${details}` };
    }
    this.#watch.follow(qemu.pid);
    const now = runningMs();
    this.#stalledSince = state === IO_ERROR ? this.#stalledSince ?? now : null;
    const mayRecover = this.#stalledSince !== null && now - this.#stalledSince < IO_PATIENCE;
    return BROKEN.test(state) && !mayRecover
      ? { state: "failed", reason: `the guest is ${state}. ${details}` }
      : { state: "running", ...caveatOf(state) };
  }

  leftover(): Promise<Health> {
    return Promise.resolve({ state: qemuOf(this.#config.name) ? "running" : "stopped" });
  }

  get #guest(): ProcessIdentity | undefined {
    return this.#own !== undefined && isRunning(this.#own) ? this.#own : undefined;
  }

  get #qemu(): ProcessIdentity | undefined {
    return this.#guest ?? qemuOf(this.#config.name);
  }

  async #checkDefinition(): Promise<void> {
    await checkDisks(this.#config, this.#context.backingDisks ?? []);
  }

  async #create(signal: AbortSignal): Promise<ProcessIdentity> {
    const { name, xml } = this.#config;
    // At boot, the libvirt daemon may start later than the agent.
    await this.ready(signal).catch((error) => {
      throw signal.aborted ? error : new Lacking(error.message);
    });
    await this.#checkDefinition();
    await this.stop(signal, false);
    this.#isCreating = true;
    await virsh(["create", xml, "--paused"], signal);
    const qemu = qemuOf(name);
    this.#isCreating = qemu === undefined;
    if (qemu !== undefined) return qemu;
    throw new Error("its QEMU process cannot be found, so the guard could not stop it");
  }

  #enclose(qemu: ProcessIdentity): void {
    this.#own = qemu;
    this.#context.guard?.enclosure()?.started(qemu.pid);
  }

  /** The enclosure refuses to run the command after the guard has fired. */
  async #resume(signal: AbortSignal): Promise<void> {
    await virsh(["resume", this.#config.name], signal, this.#context.guard?.enclosure());
  }

  /** Returns the state of the domain, after resuming a guest that no administrator has paused. */
  async #tend(signal: AbortSignal): Promise<string> {
    const { id, name } = this.#config;
    const [guest, qemu] = [this.#guest, this.#qemu];
    let state = await stateOf(name, signal);
    if (guest === undefined) {
      // In maintenance mode, an administrator may have started it again.
      if (qemu !== undefined && isRunning(qemu) && state.startsWith("running")) this.#enclose(qemu);
      return state;
    }
    for (let tries = 0; tries < RETRIES && (state === IO_ERROR || STRANDED.test(state)); tries++) {
      if (this.#context.migration?.isLeaving || this.#guest !== guest) break;
      if (tries === 0) this.#context.log("info", `${id} is ${state} and is being resumed`);
      await this.#resume(signal);
      await pause(RETRY_TIME, signal);
      state = await stateOf(name, signal);
    }
    return state;
  }

  /** Returns when the guest has powered off, or cannot react to the power button. */
  async #shutDown(qemu: ProcessIdentity, signal: AbortSignal): Promise<void> {
    const { name } = this.#config;
    for (let pressAt = 0; isRunning(qemu); await pause(LOOK_INTERVAL, signal)) {
      if (signal.aborted) throw new Error("the guest has not shut down");
      if (runningMs() < pressAt) continue;
      pressAt = runningMs() + SHUTDOWN_INTERVAL;
      const state = await stateOf(name, signal).catch(() => "");
      const isPaused = state.startsWith("paused");
      if (BROKEN.test(state) || isPaused && qemu !== this.#own) return;
      if (isPaused) await this.#resume(signal).catch(() => {});
      await virsh(["shutdown", name], signal).catch(() => {});
    }
  }
}

/** A guest in these states is left alone, but it is not known to serve. */
function caveatOf(state: string): Pick<Health, "caveat"> {
  if (state.startsWith("running")) return {};
  if (state === "") return { caveat: { doubt: "libvirt does not answer" } };
  const text = `the guest is ${state}`;
  return { caveat: state === IO_ERROR ? { failure: text } : { doubt: text } };
}
