/** Performs one operation of the runner on a real resource. */
import type { Evidence } from "./evidence.ts";
import { causeOf, isPublicError } from "../../base/causes.ts";
import { errorMessage } from "../../base/errors.ts";
import type { ResourceBase } from "../../config/types.ts";
import type { GroupGuard } from "../guard/group_guard.ts";
import { startGuarded } from "../guard/guarded_start.ts";
import type { ResourceKind } from "../kind.ts";
import type { PrerequisiteWatch } from "../process/prerequisite_watch.ts";
import { watchStalls } from "../systemd/stalls.ts";
import { watchExtensions } from "../systemd/start_extension.ts";
import type { Action, Finished } from "./runner_types.ts";
import { type HungStop, watchHungStop } from "./work_watch.ts";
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
  /** The clients and the flush for which a stop must wait first, if any. */
  readonly drain?: Promise<unknown> | null;
  /** Set for the graceful stop of a hung service that is killed if it does no work. */
  readonly hung?: HungStop | undefined;
  /** See `ResourceContext.leastStartTime`. */
  readonly leastStartTime: number;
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
  const startTime = Math.max(config.startTimeout, performer.leastStartTime);
  const timeout = action === "start" ? startTime : config.stopTimeout;
  if (action === "start" && startTime > config.startTimeout) {
    extend(startTime - config.startTimeout);
  }
  using _stalls = resource.usesSystemd && action !== "monitor"
    ? watchStalls(timeout, extend)
    : null;
  using _extensions = action === "start" && resource.isStartExtended
    ? watchExtensions(timeout, (it) => resource.isStartExtended!(it), extend)
    : null;
  // The checks before a start also ask the other resources, which may run programs.
  let isInResource = false;
  try {
    switch (action) {
      case "start":
        if (!onlyAdopts) evidence.forget(config.id);
        if (checks !== null) await checks;
        isInResource = true;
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
        using _watch = performer.hung && await watchHungStop(performer.hung, signal);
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
    const isOwn = isInResource && resource.quotesNoProgram === true;
    const isPublic = isOwn || isPublicError(error) || error === signal.reason;
    return failureOf(errorMessage(error), config, isPublic);
  }
}

async function checkHealth(
  { resource, config }: Performer,
  signal: AbortSignal,
): Promise<Finished> {
  const { state, reason, hard = false, caveat } = await resource.monitor(signal);
  if (state === "running") return { ...(caveat && { caveat }) };
  return { ...failureOf(reason ?? `it is ${state}`, config, resource.quotesNoProgram), hard };
}

function failureOf(text: string, config: ResourceBase, isPublic = false): Finished {
  const failure = maskSecrets(text, config);
  return { failure, ...(isPublic && { diagnosis: failure }) };
}
