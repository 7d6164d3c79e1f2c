/** Performs one operation of the runner on a real resource. */
import type { Evidence } from "./evidence.ts";
import { causeOf } from "../../base/causes.ts";
import { errorMessage } from "../../base/errors.ts";
import type { ResourceBase } from "../../config/types.ts";
import { isRunning, killProcess, type ProcessIdentity } from "../../os/process/process.ts";
import { afterRunning } from "../../os/process/running_time.ts";
import { waitAtMost } from "../../os/process/timers.ts";
import type { GroupGuard } from "../guard/group_guard.ts";
import { startGuarded } from "../guard/guarded_start.ts";
import type { ResourceKind } from "../kind.ts";
import type { PrerequisiteWatch } from "../process/prerequisite_watch.ts";
import { watchStalls } from "../systemd/stalls.ts";
import { watchExtensions } from "../systemd/start_extension.ts";
import { HUNG_STOP_TIME } from "./hang.ts";
import type { Action, Finished } from "./runner_types.ts";
import { maskSecrets } from "../output_secrets.ts";

/** A resource, together with the state of its group that an operation needs. */
export interface Performer {
  readonly resource: ResourceKind;
  readonly config: ResourceBase;
  /** Undefined if the resource runs no programs or the group has no guard. */
  readonly guard: GroupGuard | undefined;
  readonly prerequisites: PrerequisiteWatch;
  readonly evidence: Evidence;
  /** Whether a start may only adopt a running resource, and must fail if it is not running. */
  readonly onlyAdopts: boolean;
  /** The checks that a start must pass first, if any. */
  readonly checks: Promise<void> | null;
  /** The clients for which a stop must wait first, if any. */
  readonly drain?: Promise<void> | null;
  /** For the stop of a hung script: the processes that are killed if they do not exit soon. */
  readonly hungProcesses?: (() => Promise<ProcessIdentity[]>) | undefined;
  /** Reports such a kill. */
  readonly log?: (text: string) => void;
  /** Called when a start may have failed because the group was frozen. */
  readonly excuse: () => void;
  /** Postpones the deadline of the operation. */
  readonly extend: (milliseconds: number) => void;
}

/** Performs an operation, and returns its result as the runner expects it. Never rejects. */
export async function perform(
  performer: Performer,
  action: Action,
  signal: AbortSignal,
): Promise<Finished> {
  const { resource, config, guard, onlyAdopts, checks, excuse, extend } = performer;
  const { prerequisites: lacks, evidence } = performer;
  const timeout = action === "start" ? config.startTimeout : config.stopTimeout;
  using _stalls = resource.usesSystemd && action !== "monitor"
    ? watchStalls(timeout, extend)
    : null;
  using _extensions = action === "start" && resource.isStartExtended
    ? watchExtensions(timeout, (it) => resource.isStartExtended!(it), extend)
    : null;
  try {
    switch (action) {
      case "start":
        if (!onlyAdopts) evidence.forget(config.id);
        if (checks !== null) await checks;
        if (onlyAdopts) {
          const found = await checkHealth(performer, signal);
          if (found.failure !== undefined) return found;
        }
        await (guard ? startGuarded(guard, resource, signal, excuse) : resource.start(signal));
        lacks.started(resource, null);
        return {};
      case "stop":
      case "forcedStop": {
        if (performer.drain) await performer.drain;
        if (guard) await guard.settled(signal, action === "forcedStop");
        using _kill = await killLater(performer);
        const { clean } = await resource.stop(signal, action === "forcedStop");
        return { unclean: !clean };
      }
      case "monitor":
        return resource.isWatched ? {} : await checkHealth(performer, signal);
    }
  } catch (error) {
    if (action === "start") {
      lacks.started(resource, error);
      evidence.startFailed(config.id, causeOf(error));
    }
    return { failure: maskSecrets(errorMessage(error), config) };
  }
}

/** The processes are listed before the stop, so that its script is not among them. */
async function killLater({ hungProcesses, config, log }: Performer): Promise<Disposable | null> {
  if (hungProcesses === undefined) return null;
  const processes = await waitAtMost(HUNG_STOP_TIME, hungProcesses()) ?? [];
  const cancel = afterRunning(HUNG_STOP_TIME, () => {
    const left = processes.filter(isRunning);
    for (const each of left) killProcess(each, "SIGKILL");
    if (left.length === 0) return;
    log?.(`${config.id} did not stop within ${HUNG_STOP_TIME / 1000} s, and was sent SIGKILL`);
  });
  return { [Symbol.dispose]: cancel };
}

async function checkHealth(
  { resource, config }: Performer,
  signal: AbortSignal,
): Promise<Finished> {
  const { state, reason, hard = false, caveat } = await resource.monitor(signal);
  if (state === "running") return { ...(caveat && { caveat }) };
  return { failure: maskSecrets(reason ?? `it is ${state}`, config), hard };
}
