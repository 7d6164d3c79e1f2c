/** The `container` resource: a Podman or Docker container. */

import { PUBLIC } from "../../base/causes.ts";
import { errorMessage } from "../../base/errors.ts";
import { healthWaitOf } from "../../config/constraints/resource_times.ts";
import type { ContainerResource } from "../../config/types.ts";
import {
  identityOf,
  isRunning,
  killProcess,
  type ProcessIdentity,
} from "../../os/process/process.ts";
import { pause, withTimeout } from "../../os/process/timers.ts";
import { runCommand } from "../process/child.ts";
import {
  type ContainerState,
  DOWN,
  findEngine,
  healthCheckTime,
  inspect,
  localPid,
  providesEngine,
  sparingHelpers,
  whyNoNetwork,
  whyUnfit,
} from "./container_engine.ts";
import { ExitWatch } from "../process/exit_watch.ts";
import { operationOutput } from "../kind.ts";
import type { Health, ResourceContext, ResourceKind, StopResult } from "../kind.ts";
import { MissingPrerequisite } from "../process/prerequisite_watch.ts";
import { killAll } from "../process/process_group.ts";
import { isAbsence } from "../process/program.ts";
import { guardContainers, type Placed, prepareScopes, releaseScopes } from "./container_scopes.ts";
import { announceStarts, withdrawStarts } from "./pending_starts.ts";
import { runningMs } from "../../os/process/running_time.ts";
import { type Earlier, mayBringAnything } from "../preflight.ts";
import { ContainerOutput } from "./container_output.ts";
import { StartedContainers } from "./started_containers.ts";

/** The interval at which a starting or stopping container is polled, in milliseconds. */
const POLL_MS = 250;
/**
 * Fractions of the stop timeout: after `container`, the engine kills the container, and after
 * `engine`, a forced stop bypasses the engine.
 */
const SHARES = { container: 0.8, engine: 0.5 } as const;

/**
 * Implements `"container:NAME"`. The container must exist on each node. The cluster starts and
 * stops it, but never creates or removes it.
 */
export class ContainerKind implements ResourceKind {
  readonly #config: ContainerResource;
  readonly #context: ResourceContext;
  readonly #watch: ExitWatch;
  readonly #output: ContainerOutput;
  readonly #started: StartedContainers;
  /** The id of the container that had the name at the last inspection. */
  #named: string | undefined;
  /** The container's init process. When it exits, all other processes of the container end too. */
  #initProcess: ProcessIdentity | undefined;
  /** The most recently seen init process. It is remembered after a stop. */
  #seen: ProcessIdentity | undefined;
  /** Whether the last start failed before it sent a start command to the engine. */
  #refused = false;
  #places: readonly Placed[] = [];

  constructor(config: ContainerResource, context: ResourceContext) {
    this.#config = config;
    this.#context = context;
    this.#watch = new ExitWatch(this, config, context);
    this.#output = new ContainerOutput(config, context);
    this.#started = new StartedContainers(config.id, context);
  }

  async preflight(before: Earlier, signal: AbortSignal): Promise<void> {
    findEngine(this.#config);
    // The group may start the engine, and a request to its socket would start it on this node too.
    if (before.some((each) => each.kind !== "container" && mayBringAnything(each))) return;
    if (!before.some(mayBringAnything)) await this.ready(signal);
    const why = providesEngine(before) ? null : await whyNoNetwork(this.#config, signal);
    if (why !== null) throw new MissingPrerequisite(why);
  }

  async start(signal: AbortSignal): Promise<void> {
    const least = this.#context.leastStartTime?.() ?? 0;
    const startTimeout = Math.max(this.#config.startTimeout, least);
    const began = runningMs();
    const most = healthWaitOf(this.#config);
    // The runner's deadline includes the wait for the health check, which the engine must not use.
    let state = most === 0
      ? await this.#launch(signal)
      : await withTimeout(startTimeout, (limit) => this.#launch(AbortSignal.any([signal, limit])));
    // The engine reports a container as unhealthy if its recovery outlasts the retries of its check.
    const mayRecover = () => state.health === "unhealthy" && runningMs() - began < least;
    const isStarting = () =>
      state.status === "running" && (state.health === "starting" || mayRecover());
    const limit = most > 0 && isStarting()
      ? startTimeout + await healthCheckTime(this.#config, signal)
      : Infinity;
    while (isStarting()) {
      await pause(POLL_MS, signal);
      if (signal.aborted) throw new Error("its health check has not passed yet");
      if (runningMs() - began > limit) {
        throw new Error(`its health check has given no result within ${limit / 1000} s`);
      }
      state = await this.#inspectUsable(signal);
    }
    const { reason } = await this.#diagnose(state, signal);
    if (reason !== undefined) throw new Error(reason);
    this.#watch.begin(localPid(state));
  }

  /** Has the engine start the container, unless it is running. */
  async #launch(signal: AbortSignal): Promise<ContainerState> {
    const { guard, log } = this.#context;
    this.#refused = this.#initProcess === undefined;
    let state = await this.#inspectUsable(signal);
    this.#refused = false;
    await guard?.admit(signal);
    guardContainers(this.#context, this.#config.id, this.#places);
    if (this.#healthOf(state).state === "running") {
      log("info", `${this.#config.id} is already running and is not started again`);
    } else {
      if (!isDown(state)) await this.stop(signal, true);
      await this.#stopRenamed(signal, false);
      this.#initProcess = undefined;
      await prepareScopes(this.#context, this.#config.id, this.#places, signal);
      announceStarts(this.#context, this.#config.id, this.#places);
      this.#output.begin();
      const why = await this.#runEngine(["start"], signal);
      if (why !== null) throw new Error(why);
      state = await this.#inspectUsable(signal);
    }
    this.#enclose(state);
    withdrawStarts(this.#context, this.#config.id);
    return state;
  }

  async ready(signal: AbortSignal): Promise<void> {
    await this.#inspectUsable(signal);
  }

  async stop(signal: AbortSignal, forced: boolean): Promise<StopResult> {
    this.#watch.end();
    try {
      // An unavailable engine must not block the stop if it never started the container.
      const isOver = this.#refused && isDown(await this.#inspect(signal).catch(() => null));
      if (!isOver) await (forced ? this.#kill(signal) : this.#stop(signal));
    } finally {
      await this.#stopRenamed(signal, forced);
    }
    this.#started.clear();
    this.#initProcess = undefined;
    this.#release();
    return { clean: true };
  }

  async monitor(signal: AbortSignal): Promise<Health> {
    const state = await this.#inspect(signal);
    if (state?.status === "running") {
      // An administrator may have restarted the container in maintenance mode.
      this.#enclose(state);
      this.#watch.follow(localPid(state) || (this.#initProcess?.pid ?? 0));
    }
    const health = await this.#diagnose(state, signal);
    const [renamed] = this.#started.besides(this.#named).filter(({ process }) => process);
    if (renamed === undefined || health.state !== "running") return health;
    const doubt = `the former container ${this.#config.name} is still running. Stop it with ` +
      `"${findEngine(this.#config)} stop ${renamed.id.slice(0, 12)}"`;
    return { ...health, caveat: { doubt } };
  }

  async leftover(signal: AbortSignal): Promise<Health> {
    try {
      const state = await this.#inspect(signal);
      if (this.#started.besides(this.#named).length > 0) return { state: "running" };
      if (isDown(state)) this.#release();
      return this.#healthOf(state);
    } catch (error) {
      if (!isAbsence(error)) throw error;
      const isLeft = this.#started.besides(undefined).some(({ process }) => process);
      return { state: isLeft ? "running" : "stopped" };
    }
  }

  async stray(signal: AbortSignal): Promise<Health> {
    // A request to the engine's socket would start the engine without its storage.
    if (providesEngine(this.#context.before ?? [])) return { state: "stopped" };
    const state = await this.#inspect(signal);
    return { state: isDown(state) ? "stopped" : "running" };
  }

  processes(): ProcessIdentity[] {
    return this.#initProcess === undefined ? [] : [this.#initProcess];
  }

  /** Stops the containers that no longer have the name, by their ids. */
  async #stopRenamed(signal: AbortSignal, forced: boolean): Promise<void> {
    await Promise.all(
      this.#started.besides(this.#named).map(({ id, process }) => {
        const config = { ...this.#config, id: `container:${id.slice(0, 12)}`, name: id };
        const renamed = new ContainerKind(config, this.#context);
        renamed.#initProcess = process;
        return renamed.stop(signal, forced);
      }),
    );
    // An engine that has lost its data knows no container, although the container keeps running.
    const left = this.#started.besides(this.#named).flatMap(({ process }) => process ?? []);
    if (forced) return await killAll(left);
    if (left[0]) throw new Error(`its engine has not stopped pid ${left[0].pid}`);
  }

  #release(): void {
    releaseScopes(this.#places);
    withdrawStarts(this.#context, this.#config.id);
  }

  async #inspect(signal: AbortSignal): Promise<ContainerState | null> {
    const state = await inspect(this.#config, signal);
    this.#named = state?.id;
    if (state === null) return null;
    this.#places = placesOf(state);
    this.#initProcess = identityOf(localPid(state)) ?? this.#initProcess;
    this.#seen = this.#initProcess ?? this.#seen;
    // Podman learns of an exit only from conmon. If conmon has died, it reports "running" forever.
    const isOver = this.#seen?.pid === state.pid && !isRunning(this.#seen);
    return isOver && !isDown(state) ? { ...state, status: "dead" } : state;
  }

  /**
   * Returns the container's state, or rejects if the container is unusable. Engine errors count as
   * a missing prerequisite, because the engine's daemon may start after the agent at boot.
   */
  async #inspectUsable(signal: AbortSignal): Promise<ContainerState> {
    const state = await this.#inspect(signal).catch((error) => {
      throw signal.aborted ? error : new MissingPrerequisite(error.message);
    });
    const why = whyUnfit(this.#config, state);
    if (why !== null) throw new MissingPrerequisite(why, PUBLIC);
    return state!;
  }

  /** Returns the health of a container that should run, and collects its output if it does not. */
  async #diagnose(state: ContainerState | null, signal: AbortSignal): Promise<Health> {
    const health = this.#healthOf(state);
    if (state && health.state !== "running") await this.#output.collect(this.#config.name, signal);
    return health;
  }

  #healthOf(state: ContainerState | null): Health {
    const { name } = this.#config;
    if (state === null) return { state: "stopped", reason: `container ${name} does not exist` };
    const { status, health, exitCode } = state;
    if (status === "running" && health !== "unhealthy") return { state: "running" };
    const how = isDown(state)
      ? `${status}, exit code ${exitCode}`
      : status === "running"
      ? health
      : status;
    return {
      state: isDown(state) ? "stopped" : "failed",
      reason: `container ${name} is ${how}. For details, run ` +
        `"${findEngine(this.#config)} logs ${name}"`,
    };
  }

  /** Registers the container's init process, so that the guard and a stop find it under any name. */
  #enclose(state: ContainerState): void {
    this.#started.add(state);
    const pid = localPid(state);
    if (pid > 0) this.#context.guard?.enclosure()?.started(pid);
  }

  async #stop(signal: AbortSignal): Promise<void> {
    const seconds = Math.floor(SHARES.container * this.#config.stopTimeout / 1000);
    const why = await this.#runEngine(["stop", "-t", String(seconds)], signal);
    if (!isDown(await this.#inspect(signal))) {
      throw new Error(why ?? "the container is still running after the stop command");
    }
  }

  /**
   * Kills the container, directly if the engine fails or hangs, because another node may soon start
   * it.
   */
  async #kill(signal: AbortSignal): Promise<void> {
    const { id, stopTimeout } = this.#config;
    try {
      await withTimeout(SHARES.engine * stopTimeout, async (limit) => {
        const either = AbortSignal.any([signal, limit]);
        const why = await this.#runEngine(["kill"], either);
        while (!isDown(await this.#inspect(either))) {
          if (why !== null) throw new Error(why);
          await pause(POLL_MS, either);
        }
      });
    } catch (error) {
      const first = this.#initProcess;
      if (first === undefined) throw error;
      killProcess(first, "SIGKILL");
      while (isRunning(first) && !signal.aborted) await pause(POLL_MS, signal);
      if (isRunning(first)) throw error;
      this.#context.log(
        "warning",
        `${id}: ${errorMessage(error)}. Sent SIGKILL to pid ${first.pid}`,
      );
    }
  }

  /** Runs an engine command on the container. Returns null on success, or the engine's error. */
  async #runEngine(words: readonly string[], signal: AbortSignal): Promise<string | null> {
    const { id, name } = this.#config;
    const command = [findEngine(this.#config), ...words, name];
    const say = operationOutput(this.#context, id);
    const { code, text } = await runCommand({
      command,
      title: command.join(" "),
      directory: "/",
      ...sparingHelpers(words[0] === "start" ? this.#context.guard?.enclosure() : undefined),
      // Engines echo the container's name, which is not worth logging.
      onLine: (line) => line === name || say(line),
    }, signal);
    return code === 0 ? null : text;
  }
}

/** A compatible program may stand for either engine. */
function placesOf({ id }: ContainerState): Placed[] {
  return (["libpod", "docker"] as const).map((runtime) => ({ id, runtime, cgroupParent: "" }));
}

function isDown(state: ContainerState | null): boolean {
  return state === null || DOWN.includes(state.status);
}
