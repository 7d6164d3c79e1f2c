/**
 * The `compose` resource: a Compose project under Docker or Podman.
 *
 * Compose only creates the containers, without their restart policies. The agent then tells the
 * guard where each container will run, and starts them in the order of their dependencies. No
 * container therefore runs before the guard knows it, and the engine never restarts a container.
 *
 * @module
 */

import { resolve } from "node:path";
import { errorMessage } from "../../base/errors.ts";
import type { ComposeResource } from "../../config/types.ts";
import { boottimeMs } from "../../os/clock.ts";
import { isRunning, type ProcessIdentity } from "../../os/process/process.ts";
import { runningMs } from "../../os/process/running_time.ts";
import { pause, withTimeout } from "../../os/process/timers.ts";
import { BootRecord } from "../boot_record.ts";
import type { Health, ResourceContext, ResourceKind, StopResult } from "../kind.ts";
import { findEngine, providesEngine } from "../kinds/container_engine.ts";
import { ContainerOutput } from "../kinds/container_output.ts";
import { guardContainers, prepareScopes, releaseScopes } from "../kinds/container_scopes.ts";
import { announceStarts, withdrawStarts } from "../kinds/pending_starts.ts";
import type { Earlier } from "../preflight.ts";
import { ExitWatch } from "../process/exit_watch.ts";
import { MissingPrerequisite } from "../process/prerequisite_watch.ts";
import { createContainers } from "./create.ts";
import { call, type Container, describePolicy, listContainers, removePolicies } from "./engine.ts";
import { checkObjects, checkPassive } from "./needs.ts";
import { type Attempts, describe, hasSucceeded, nextStep } from "./order.ts";
import { inside, type Loaded, loadProject } from "./program.ts";
import type { Started } from "./record.ts";
import { stopProject } from "./stop.ts";

/** The pause between two queries during a start, in milliseconds. */
const ASK_INTERVAL = 250;
/** The fraction of `monitor_timeout` after which a health check stops waiting for the engine. */
const ENGINE_SHARE = 0.7;

/** Implements the resource `"compose:NAME"`. */
export class ComposeKind implements ResourceKind {
  runsJobs = false;
  readonly #config: ComposeResource;
  readonly #context: ResourceContext;
  readonly #watch: ExitWatch;
  readonly #output: ContainerOutput;
  readonly #record: BootRecord<Started>;
  readonly #overridePath: string;
  /** The time at which the last start completed, in milliseconds of CLOCK_BOOTTIME. */
  #startedAt = Infinity;

  constructor(config: ComposeResource, context: ResourceContext) {
    const path = resolve(context.runtimeDir ?? "/run/bascule", `compose.${config.name}`);
    this.#config = config;
    this.#context = context;
    this.#watch = new ExitWatch(this, config, context);
    this.#output = new ContainerOutput(config, context);
    this.#record = new BootRecord(path, context.log);
    this.#overridePath = `${path}.override.yaml`;
  }

  async preflight(before: Earlier, signal: AbortSignal): Promise<void> {
    if (providesEngine(before)) return void await loadProject(this.#config, signal);
    if (this.#context.runsElsewhere?.()) {
      const containers = await listContainers(this.#config, signal);
      if (this.#context.runsElsewhere()) checkPassive(this.#config, containers);
    }
    await this.ready(signal);
  }

  async ready(signal: AbortSignal): Promise<void> {
    await this.#load(signal);
  }

  async start(signal: AbortSignal): Promise<void> {
    if (this.#record.value !== null && (await this.monitor(signal)).state === "running") {
      guardContainers(this.#context, this.#config.id, this.#record.value.guarded);
      this.#context.log("info", `${this.#config.id} is already running and is not started again`);
    } else {
      const project = await this.#load(signal);
      this.runsJobs = project.services.some(({ isOneShot }) => isOneShot);
      await this.stop(signal, false);
      await this.#launch(await this.#create(project, signal), signal);
    }
    this.#startedAt = boottimeMs();
    this.#watch.begin(...lastingProcesses(this.#record.value!).map(({ pid }) => pid));
  }

  async stop(signal: AbortSignal, forced: boolean): Promise<StopResult> {
    this.#watch.end();
    const started = this.#record.value;
    await stopProject(this.#config, started, signal, forced);
    this.#context.guard?.release(this.#config.id);
    releaseScopes(started?.guarded ?? []);
    withdrawStarts(this.#context, this.#config.id);
    this.#record.set(null);
    return { clean: true };
  }

  async monitor(signal: AbortSignal): Promise<Health> {
    const started = this.#record.value;
    if (started === null) return { state: "stopped", reason: "the cluster has not started it" };
    const containers = await withTimeout(
      ENGINE_SHARE * this.#config.monitorTimeout,
      (limit) => listContainers(this.#config, AbortSignal.any([signal, limit])),
    ).catch((error: Error) => error);
    signal.throwIfAborted();
    if (containers instanceof Error) return healthWithoutEngine(started, containers.message);
    // An administrator's "compose up" replaces the containers, and restores their restart policies.
    this.#track(containers);
    const [restarting] = await removePolicies(this.#config, containers, signal);
    if (restarting) return { state: "failed", reason: describePolicy(restarting) };
    this.#watch.follow(...lastingProcesses(this.#record.value ?? started).map(({ pid }) => pid));
    return await this.#healthOf(started, containers, signal);
  }

  async leftover(signal: AbortSignal): Promise<Health> {
    // An unavailable engine is ignored here. `preflight` reports it, and also reports any container
    // that the engine starts later.
    const containers = await listContainers(this.#config, signal).catch(() => []);
    if (containers.some(({ status }) => status !== "down")) return { state: "running" };
    const restarting = containers.find(({ restart }) => restart !== "");
    if (restarting) return { state: "failed", reason: describePolicy(restarting) };
    return this.#record.value === null
      ? { state: "stopped" }
      : { state: "failed", reason: "the previous agent process did not stop it" };
  }

  async stray(signal: AbortSignal): Promise<Health> {
    if (providesEngine(this.#context.before ?? [])) return { state: "stopped" };
    const containers = await listContainers(this.#config, signal);
    return { state: containers.some(({ process }) => process) ? "running" : "stopped" };
  }

  processes(): ProcessIdentity[] {
    return [...this.#record.value?.processes ?? []];
  }

  /** Reads the project, and checks that this node can start it. */
  async #load(signal: AbortSignal): Promise<Loaded> {
    try {
      await listContainers(this.#config, signal);
      const project = await loadProject(this.#config, signal);
      await checkObjects(this.#config, project, signal);
      return project;
    } catch (error) {
      throw signal.aborted ? error : new MissingPrerequisite(errorMessage(error));
    }
  }

  async #create(project: Loaded, signal: AbortSignal): Promise<Container[]> {
    await Deno.writeTextFile(this.#overridePath, project.override, { mode: 0o600 });
    const command = [...project.command, "-f", this.#overridePath];
    const { log } = this.#context;
    const { code, text } = await createContainers(
      this.#config,
      { ...project, command },
      log,
      signal,
    );
    if (code !== 0) throw new Error(text);
    const containers = await listContainers(this.#config, signal);
    const [restarting] = await removePolicies(this.#config, containers, signal);
    if (restarting) throw new Error(describePolicy(restarting));
    const services = project.services.map((service) => {
      const count = containers.filter((each) => each.service === service.name).length;
      if (count > 0) return { ...service, count };
      // podman-compose exits with 0 after a failure.
      const engine = findEngine(this.#config);
      throw new Error(`${engine} has no container for service ${service.name} after ${text}`);
    });
    this.#record.set({ command, services, guarded: [], processes: [], unconfirmed: [] });
    return containers;
  }

  async #launch(containers: readonly Container[], signal: AbortSignal): Promise<void> {
    const { services } = this.#record.value!;
    await this.#context.guard?.admit(signal);
    this.#track(containers);
    await prepareScopes(this.#context, this.#config.id, containers, signal);
    this.#output.begin();
    const attempts = new Map<string, Attempts>();
    const recoveryEnd = runningMs() + (this.#context.leastStartTime?.() ?? 0);
    for (;;) {
      const step = nextStep(services, containers, attempts, runningMs(), recoveryEnd);
      const { start, pending, failed } = step;
      if (failed) throw new Error(await this.#diagnose(failed, signal));
      if (pending.length === 0) return this.#skip(step.skipped);
      if (start.length === 0) await pause(ASK_INTERVAL, signal);
      const refusal = start.length === 0 ? null : await this.#request(start, signal);
      for (const { id } of start) {
        attempts.set(id, { count: (attempts.get(id)?.count ?? 0) + 1, at: runningMs() });
      }
      containers = await listContainers(this.#config, signal).catch((error) => {
        const late = pending.find(({ id }) => attempts.has(id));
        throw signal.aborted && late ? new Error(this.#explain(late)) : error;
      });
      this.#track(containers);
      this.#record.update({ unconfirmed: [] });
      withdrawStarts(this.#context, this.#config.id);
      if (refusal !== null) throw new Error(refusal);
    }
  }

  #skip(containers: readonly Container[]): void {
    this.#record.update({ skipped: [...new Set(containers.map(({ service }) => service))] });
    for (const each of containers) {
      this.#context.log("warning", `${this.#config.id}: ${this.#explainSkip(each.service, each)}`);
    }
  }

  /** Describes the optional services that are still failed. The others are monitored again. */
  #reviewSkipped({ services, skipped = [] }: Started, containers: readonly Container[]): string[] {
    const failed = services.filter(({ name }) => skipped.includes(name)).flatMap((service) => {
      const own = containers.filter((each) => each.service === service.name);
      const bad = own.find((each) => !hasSucceeded(service, each));
      return bad || own.length < service.count ? [{ name: service.name, bad }] : [];
    });
    this.#record.update({ skipped: failed.map(({ name }) => name) });
    return failed.map(({ name, bad }) => this.#explainSkip(name, bad));
  }

  #explainSkip(service: string, container: Container | undefined): string {
    const why = container ? `: ${this.#explain(container)}` : "";
    return `the optional service ${service} has failed${why}. To try again, run ` +
      `"bascule restart ${this.#context.group} ${this.#config.id}"`;
  }

  /**
   * Starts containers. Resolves to null on success, or to the engine's error message. Rejects if
   * the command is interrupted, because its outcome is then unknown.
   */
  async #request(containers: readonly Container[], signal: AbortSignal): Promise<string | null> {
    const { services, command } = this.#record.value!;
    const names = new Set(containers.map(({ service }) => service));
    const ids = containers.map(({ id }) => id);
    const words = services.some(({ name, needsCompose }) => needsCompose && names.has(name))
      ? [...command, "up", "--detach", "--no-deps", "--no-recreate", "--no-build", ...names]
      : [findEngine(this.#config), "start", ...ids];
    await this.#context.guard?.admit(signal);
    // If the guard has fired since the last query, its successor does not know the containers.
    guardContainers(this.#context, this.#config.id, containers);
    this.#record.update({ unconfirmed: ids });
    announceStarts(this.#context, this.#config.id, containers);
    const enclosure = this.#context.guard?.enclosure();
    const { code, text } = await call(words, signal, { ...inside(this.#config), enclosure });
    if (code > 128) throw new Error(text);
    return code === 0 ? null : text;
  }

  /**
   * Registers the current containers and their processes with the guard and in the start record.
   */
  #track(containers: readonly Container[]): void {
    const [{ guard }, { id }] = [this.#context, this.#config];
    const before = this.#record.value?.guarded ?? [];
    const guarded = containers.map(({ id, runtime, cgroupParent }) => ({
      id,
      runtime,
      cgroupParent,
    }));
    const listed = containers.flatMap(({ process, service }) =>
      process ? [{ ...process, service }] : []
    );
    // An engine that has lost its data lists no containers, although they keep running.
    const unlisted = (this.#record.value?.processes ?? [])
      .filter((each) => isRunning(each) && !listed.some(({ pid }) => pid === each.pid));
    const processes = [...listed, ...unlisted];
    this.#record.update({ guarded, processes });
    // Release removed containers, or repeated "compose run" commands would fill the guard's plan.
    const gone = before.filter((each) => !guarded.some(({ id }) => id === each.id));
    for (const each of gone) guard?.release(id, each.id);
    releaseScopes(gone);
    guardContainers(this.#context, id, guarded.filter((it) => !before.some((b) => b.id === it.id)));
    for (const { pid, service } of processes) if (service) guard?.enclosure()?.started(pid);
  }

  async #healthOf(
    started: Started,
    containers: readonly Container[],
    signal: AbortSignal,
  ): Promise<Health> {
    let [doubt] = this.#reviewSkipped(started, containers);
    for (const { name, count } of lastingServices(started)) {
      const own = containers.filter(({ service }) => service === name);
      if (own.length < count) {
        return { state: "failed", reason: `a container of service ${name} has been removed` };
      }
      for (const each of own) {
        if (each.status !== "running" || each.health === "unhealthy" && !this.#wasFrozen(each)) {
          return { state: "failed", reason: await this.#diagnose(each, signal) };
        }
        if (!["", "healthy"].includes(each.health)) doubt = describe(each);
      }
    }
    return { state: "running", ...(doubt !== undefined && { caveat: { doubt } }) };
  }

  /**
   * Whether the guard may have frozen the container recently, which makes its health checks fail.
   */
  #wasFrozen({ checkPeriod }: Container): boolean {
    const since = Math.max(this.#startedAt, boottimeMs() - 2 * checkPeriod);
    return this.#context.guard?.lapsedSince(since) ?? false;
  }

  /** Collects the output of a failed container, and returns the reason of the failure. */
  async #diagnose(container: Container, signal: AbortSignal): Promise<string> {
    await this.#output.collect(container.name, signal);
    return this.#explain(container);
  }

  #explain(container: Container): string {
    const engine = findEngine(this.#config);
    return `${describe(container)}. For details, run "${engine} logs ${container.name}"`;
  }
}

/** The services that must keep running. */
function lastingServices({ services, skipped = [] }: Started): Started["services"] {
  return services.filter(({ name, isOneShot }) => !isOneShot && !skipped.includes(name));
}

function lastingProcesses(started: Started): Started["processes"] {
  const names = lastingServices(started).map(({ name }) => name);
  return started.processes.filter(({ service }) => names.includes(service));
}

/**
 * Determines the project's health from its processes when the engine does not respond. Containers
 * survive a hung engine, and with Docker's `live-restore` they also survive its restart.
 */
function healthWithoutEngine(started: Started, why: string): Health {
  const ended = lastingServices(started).find(({ name, count }) =>
    started.processes.filter((it) => it.service === name && isRunning(it)).length < count
  );
  return ended === undefined
    ? { state: "running", caveat: { doubt: why } }
    : { state: "failed", reason: `service ${ended.name} has exited, and ${why}` };
}
