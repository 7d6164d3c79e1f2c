/**
 * The `vm` resource: a transient libvirt domain.
 *
 * libvirt starts QEMU outside the group's cgroup. The domain is therefore created paused, and is
 * resumed only when the guard knows its process. A guest that has migrated is resumed in the same way.
 */
import { isPublicError } from "../../base/causes.ts";
import { errorMessage } from "../../base/errors.ts";
import type { VmResource } from "../../config/types.ts";
import { isRunning, type ProcessIdentity } from "../../os/process/process.ts";
import { pause, withTimeout } from "../../os/process/timers.ts";
import { BootRecord } from "../boot_record.ts";
import type { Caveat } from "../caveat.ts";
import type { Health, ResourceContext, ResourceKind, StopResult } from "../kind.ts";
import { isWithin } from "../../os/disk/mount_table.ts";
import { ExitWatch } from "../process/exit_watch.ts";
import { boundedQuery } from "../process/bounded_query.ts";
import { MissingPrerequisite } from "../process/prerequisite_watch.ts";
import { fileNameOf } from "../process/output/file_name.ts";
import { POLL_MS } from "../process/process_group.ts";
import { AdoptedState } from "./adopted_state.ts";
import { type Audit, auditGuest } from "./audit.ts";
import {
  checkLibvirt,
  definitionText,
  hasLocalFile,
  mountsOf,
  readDefinition,
} from "./definition.ts";
import { destroy, ensureRunning, qemuOf, stateOf, virsh } from "./domain.ts";
import { FirmwareKeeper } from "./firmware_keeper.ts";
import { checkDisks } from "./flaws.ts";
import { checkHostNeeds, checkLibvirtNeeds } from "./host_needs.ts";
import { conditionOf, INTERNAL_ERROR, IO_ERROR, needsReset } from "./states.ts";
import { parseRoot } from "./xml.ts";
import { runningMs } from "../../os/process/running_time.ts";
import { type Earlier, mayBringAnything } from "../preflight.ts";

/**
 * Milliseconds between shutdown requests. They are repeated because a booting guest ignores them.
 */
const SHUTDOWN_INTERVAL = 5_000;
/** Milliseconds to wait after a resume, to see whether the repeated disk request fails again. */
const RETRY_TIME = 300;
/**
 * The number of attempts to resume a stalled guest per health check. QEMU only begins to reconnect
 * to an NBD export at the first attempt, which therefore still fails.
 */
const RETRIES = 3;
/** How long resumes may fail, in milliseconds. QEMU waits up to 16 s between its connections. */
const STALL_PATIENCE = 30_000;
/** The time limit of the first resume, which skips the query of the state to keep the pause short. */
const FIRST_RESUME = 5_000;

/** Implements the resource `"vm:NAME"`. */
export class VmKind implements ResourceKind {
  readonly #config: VmResource;
  readonly #context: ResourceContext;
  readonly #watch: ExitWatch;
  /** The state of the domain, or "" if libvirt fails or is slow, which is no reason for a reboot. */
  readonly #ask: () => Promise<string>;
  /** The process of the group's guest. Any other paused domain has stale memory, and is never resumed. */
  #own: ProcessIdentity | undefined;
  /** The last value of `#own`, for a restarted agent, because libvirt may lose track of a guest. */
  readonly #started: BootRecord<ProcessIdentity>;
  /** Since when every health check has found the guest paused, although it was resumed. */
  #stalledSince: number | null = null;
  /** Whether libvirt may still be creating the domain, which continues after `virsh` is killed. */
  #isCreating = false;
  /** QEMU has refused a resume, which libvirt's state does not show. */
  #needsReset = false;
  #isInherited = false;
  /** The previous agent process was starting or stopping the guest, which may never have run. */
  #isInterrupted = false;
  readonly #firmware: FirmwareKeeper;
  /** Updates `#audit`, and returns the reason if that fails. The files may be on a frozen volume. */
  readonly #compare: () => Promise<string | undefined>;
  #audit: Audit = {};
  /** The definition of an adopted guest whose last boot was refused for lack of its firmware state. */
  #refused: string | undefined;

  constructor(config: VmResource, context: ResourceContext) {
    this.#config = config;
    this.#context = context;
    this.#watch = new ExitWatch(this, config, context);
    const path = context.runtimeDir && `${context.runtimeDir}/instances.${fileNameOf(config.id)}`;
    this.#started = new BootRecord(path, context.log);
    const tend = () =>
      withTimeout(config.monitorTimeout, (limit) => this.#tend(limit)).catch(() => "");
    this.#ask = boundedQuery(tend, "", () => config.monitorTimeout / 4);
    this.#firmware = new FirmwareKeeper(config, context);
    const compare = () => withTimeout(config.monitorTimeout, (limit) => this.#updateAudit(limit));
    this.#compare = boundedQuery(compare, undefined, () => config.monitorTimeout / 4);
  }

  inherit(isInterrupted = false): void {
    this.#isInherited = true;
    this.#isInterrupted = this.#isCreating = isInterrupted;
    if (!isInterrupted) this.#own = this.#qemu;
    if (this.#own !== undefined) this.#started.set(this.#own);
  }

  async preflight(before: Earlier, signal: AbortSignal): Promise<void> {
    const isLocal = hasLocalFile(this.#config, before);
    if (isLocal) await checkDisks(this.#config, this.#context, signal);
    if (before.some((each) => each.kind !== "vm" && mayBringAnything(each))) return;
    await checkLibvirt(this.#config, signal);
    if (!isLocal) return;
    const domain = await readDefinition(this.#config);
    await checkHostNeeds(domain, before);
    await checkLibvirtNeeds(domain, signal);
    // Only the agent's regular check knows the storage. A push must not wait for the first boot.
    if (this.#context.storage) {
      await new AdoptedState(this.#config, this.#context).predict(domain, signal);
    }
    if (mountsOf(before).length > 0) return;
    await checkDisks(this.#config, { ...this.#context, needsPools: true }, signal);
  }

  async start(signal: AbortSignal): Promise<void> {
    const { name } = this.#config;
    const { guard, migration } = this.#context;
    if (this.#guest === undefined) {
      const qemu = migration?.claimArrival() && qemuOf(name) || await this.#create(signal);
      await guard?.admit(signal);
      this.#enclose(qemu);
      try {
        await withTimeout(FIRST_RESUME, (limit) => this.#resume(AbortSignal.any([signal, limit])))
          .catch(() => ensureRunning(name, qemu, guard?.enclosure(), signal));
      } catch (error) {
        // The stop that follows would wait for a shutdown that libvirt cannot request.
        if (!signal.aborted) await destroy(name, qemu);
        throw error;
      }
    }
    this.#firmware.begin();
    this.#watch.begin(this.#own!.pid);
  }

  async ready(signal: AbortSignal): Promise<void> {
    await this.#checkHost(signal);
    if (this.#refused === undefined) return;
    const text = this.#isOnMount ? this.#refused : await definitionText(this.#config);
    await new AdoptedState(this.#config, this.#context).predict(await parseRoot(text), signal);
  }

  get #isOnMount(): boolean {
    return this.#context.mounts?.some((path) => isWithin(this.#config.xml, path)) ?? false;
  }

  async #checkHost(signal: AbortSignal): Promise<void> {
    // A daemon that hangs must not delay the failover by a full start_timeout for each restart.
    await withTimeout(this.#config.startTimeout / 4, async (limit) => {
      const either = AbortSignal.any([signal, limit]);
      if (!this.#isOnMount) await checkDisks(this.#config, this.#context, either);
      await checkLibvirt(this.#config, either);
    });
  }

  async stop(signal: AbortSignal, forced: boolean): Promise<StopResult> {
    const { name } = this.#config;
    this.#watch.end();
    if (this.#isInterrupted && !forced) await this.#claimIfRunning(signal);
    // A guest that an earlier run of the agent has left can be stopped without a start.
    if (this.#guest !== undefined && this.#isInherited) this.#firmware.begin();
    if (!forced) await this.#context.migration?.cancel();
    const qemu = this.#qemu;
    if (qemu !== undefined && !forced) await this.#shutDown(qemu, signal);
    if (qemu !== undefined || this.#isCreating) await destroy(name, qemu);
    // The name may have been given to a second process.
    const second = this.#qemu;
    if (second !== undefined) await destroy(name, second);
    this.#started.set(null);
    await this.#firmware.end(forced);
    this.#isCreating =
      this.#needsReset =
      this.#isInherited =
      this.#isInterrupted =
        false;
    this.#audit = {};
    this.#own = undefined;
    this.#stalledSince = null;
    return { clean: true };
  }

  async monitor(): Promise<Health> {
    const { name } = this.#config;
    const isLeaving = () => this.#context.migration?.isLeaving === true;
    const [state, doubt] = isLeaving() || this.#qemu === undefined
      ? [""]
      : await Promise.all([this.#ask(), this.#compare()]);
    if (isLeaving()) return { state: "running", caveat: this.#audit };
    const details = `For details, see /var/log/libvirt/qemu/${name}.log`;
    const qemu = this.#qemu;
    if (qemu === undefined) {
      return { state: "stopped", reason: `the guest has powered off or crashed. ${details}` };
    }
    this.#watch.follow(qemu.pid);
    const now = runningMs();
    const condition = conditionOf(state);
    this.#stalledSince = condition === "stalled" ? this.#stalledSince ?? now : null;
    if (condition === "broken" || now - (this.#stalledSince ?? now) >= STALL_PATIENCE) {
      return { state: "failed", reason: `the guest is ${state}. ${details}` };
    }
    const { risk } = this.#firmware;
    const caveat = {
      ...(doubt && { doubt }),
      ...(risk && { risk: risk.text, riskCause: risk.cause }),
      ...this.#audit,
    };
    return { state: "running", caveat: { ...caveat, ...caveatOf(state) } };
  }

  leftover(): Promise<Health> {
    return Promise.resolve({ state: this.#qemu ? "running" : "stopped" });
  }

  async stray(): Promise<Health> {
    return this.#context.migration?.isReceiving ? { state: "stopped" } : await this.leftover();
  }

  get #guest(): ProcessIdentity | undefined {
    return this.#own !== undefined && isRunning(this.#own) ? this.#own : undefined;
  }

  get #qemu(): ProcessIdentity | undefined {
    const started = this.#started.value;
    return this.#guest ?? (started && isRunning(started) ? started : qemuOf(this.#config.name));
  }

  async #updateAudit(signal: AbortSignal): Promise<string | undefined> {
    const { before = [], storage, log } = this.#context;
    try {
      const audit = await auditGuest({ vm: this.#config, before, storage: storage! }, signal);
      // After a restart, only the log tells where the guest's writes went.
      const isNew = audit.risk !== undefined && audit.risk !== this.#audit.risk;
      if (isNew) log("warning", `${this.#config.id}: ${audit.risk}`);
      this.#audit = audit;
      return undefined;
    } catch (error) {
      return `its disks cannot be checked: ${errorMessage(error)}`;
    }
  }

  async #create(signal: AbortSignal): Promise<ProcessIdentity> {
    const { name } = this.#config;
    this.#refused = undefined;
    // At boot, the libvirt daemon may start later than the agent.
    await this.#checkHost(signal).catch((error) => {
      const isPublic = isPublicError(error);
      throw signal.aborted ? error : new MissingPrerequisite(error.message, { isPublic });
    });
    await checkDisks(this.#config, { ...this.#context, needsPools: true }, signal);
    await this.stop(signal, false);
    const definition = await definitionText(this.#config);
    const text = await this.#firmware.restore(definition, signal).catch((error) => {
      if (error instanceof MissingPrerequisite) this.#refused = definition;
      throw error;
    });
    this.#isCreating = true;
    await virsh(["create", "/dev/stdin", "--paused"], signal, undefined, text).catch((error) => {
      throw new Error(error.message.replace("/dev/stdin", this.#config.xml));
    });
    const qemu = qemuOf(name);
    this.#isCreating = qemu === undefined;
    if (qemu !== undefined) return qemu;
    throw new Error("its QEMU process cannot be found, so the guard could not stop it");
  }

  #enclose(qemu: ProcessIdentity): void {
    this.#own = qemu;
    this.#started.set(qemu);
    this.#context.guard?.enclosure()?.started(qemu.pid);
  }

  /** The crash of the agent has paused a guest that has used an export since. */
  async #claimIfRunning(signal: AbortSignal): Promise<void> {
    const qemu = this.#qemu;
    const state = qemu === undefined ? "" : await this.#state(signal).catch(() => "");
    if (conditionOf(state) === "serving" || state === IO_ERROR) this.#enclose(qemu!);
  }

  /** Resumes the guest. The enclosure refuses to run the command after the guard has fired. */
  async #resume(signal: AbortSignal): Promise<void> {
    await virsh(["resume", this.#config.name], signal, this.#context.guard?.enclosure())
      .catch((error) => {
        this.#needsReset ||= needsReset(error);
        throw error;
      });
  }

  async #state(signal: AbortSignal): Promise<string> {
    const state = await stateOf(this.#config.name, signal);
    // In maintenance mode, an administrator may have reset the guest.
    this.#needsReset &&= state.startsWith("paused");
    return this.#needsReset ? INTERNAL_ERROR : state;
  }

  /** Returns the state of the domain, after resuming a guest that no administrator has paused. */
  async #tend(signal: AbortSignal): Promise<string> {
    const { id } = this.#config;
    const [guest, qemu] = [this.#guest, this.#qemu];
    let state = await this.#state(signal);
    if (guest === undefined) {
      // In maintenance mode, an administrator may have started it again.
      if (qemu !== undefined && isRunning(qemu) && state.startsWith("running")) this.#enclose(qemu);
      return state;
    }
    for (let tries = 0; tries < RETRIES && conditionOf(state) === "stalled"; tries++) {
      if (this.#context.migration?.isLeaving || this.#guest !== guest) break;
      if (tries === 0) this.#context.log("info", `${id} is ${state} and is being resumed`);
      // Ignore a failed resume, because the next query shows the resulting state.
      await this.#resume(signal).catch(() => {});
      await pause(RETRY_TIME, signal);
      state = await this.#state(signal);
    }
    return state;
  }

  /** Returns when the guest has powered off, or cannot react to the power button. */
  async #shutDown(qemu: ProcessIdentity, signal: AbortSignal): Promise<void> {
    const { name } = this.#config;
    let refusal = "";
    for (let pressAt = 0; isRunning(qemu); await pause(POLL_MS, signal)) {
      if (signal.aborted) throw new Error(`the guest has not shut down${refusal}`);
      if (runningMs() < pressAt) continue;
      pressAt = runningMs() + SHUTDOWN_INTERVAL;
      // An inherited guest may have paused only because its export was gone for a moment.
      const asked = this.#isInherited ? this.#tend(signal) : this.#state(signal);
      const state = await asked.catch(() => "");
      const isPaused = state.startsWith("paused");
      if (conditionOf(state) === "broken" || state === IO_ERROR || isPaused && qemu !== this.#own) {
        return;
      }
      if (isPaused) await this.#resume(signal).catch(() => {});
      if (this.#needsReset) return;
      if (state.startsWith("pmsuspended")) {
        await virsh(["dompmwakeup", name], signal).catch(() => {});
      }
      refusal = await virsh(["shutdown", name], signal)
        .then(() => "", (error) => signal.aborted ? refusal : ` (${errorMessage(error)})`);
    }
  }
}

/**
 * Returns the doubt or failure to report for a domain state that does not yet require a restart.
 */
function caveatOf(state: string): Caveat {
  if (state === "") return { doubt: "libvirt does not answer" };
  switch (conditionOf(state)) {
    case "serving":
      return {};
    case "held":
      return { doubt: `the guest is ${state}` };
    case "unknown":
      return { doubt: `libvirt reports the unknown state "${state}"` };
    case "stalled":
    case "broken":
      return { failure: `the guest is ${state}` };
  }
}
