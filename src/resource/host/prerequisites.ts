/** Checks the prerequisites of a group on this machine, as far as possible without starting it. */
import { errorMessage } from "../../base/errors.ts";
import { KIND_TRAITS, providesVolume } from "../../config/constraints/kind_traits.ts";
import type { Config, ResourceConfig } from "../../config/types.ts";
import { pause, withTimeout } from "../../os/process/timers.ts";
import type { ResourceContext } from "../kind.ts";
import type { Earlier } from "../preflight.ts";
import { createResource } from "../runner/resource.ts";
import { checkValueFiles, valueFilesOf } from "../value_files.ts";

/**
 * How long the checks of one resource may take, in milliseconds. After a timeout the earlier result
 * stands, so a move must give up first: it would take that result for a new one.
 */
const TIMEOUT_MS = { usual: 10_000, patient: 40_000 } as const;

/** A missing prerequisite of the resource with this id. */
export interface Lack {
  readonly id: string;
  readonly why: string;
}

/** The parts of a resource's context that the caller knows, and that allow more checks. */
export type Known =
  & Partial<Pick<ResourceContext, "group" | "backingDisks" | "runsElsewhere" | "storage">>
  & Pick<ResourceContext, "isBeforeMove">
  & {
    /** The result of `providersOf` for the group. */
    readonly providers?: Earlier;
    /** Whether no command is waiting for the result, so that a busy machine can be given time. */
    readonly isInBackground?: boolean;
    /** The result of the previous check. It remains valid if its resource does not answer now. */
    readonly previous?: Lack | undefined;
    /** Collects the resources whose latest check has passed. If given, no other passes by a timeout. */
    readonly passed?: WeakSet<ResourceConfig>;
  };

/** The first reason why `node`, this machine, would refuse to start these resources, or null. */
export async function missingPrerequisite(
  resources: readonly ResourceConfig[],
  node: string,
  known: Known = {},
): Promise<string | null> {
  const lack = await firstLack(resources, node, known);
  return lack && describeLack(lack);
}

/** The text of a lack in messages and in the status. */
export function describeLack({ id, why }: Lack): string {
  return `${id}: ${why}`;
}

/** The first of these resources that `node`, this machine, would refuse to start, or null. */
export async function firstLack(
  resources: readonly ResourceConfig[],
  node: string,
  known: Known,
): Promise<Lack | null> {
  for (const [index, resource] of resources.entries()) {
    const why = await refusalOf(resource, resources.slice(0, index), node, known);
    if (why !== null) return { id: resource.id, why };
    // Heartbeats must continue while a hundred addresses are checked.
    await pause(0);
  }
  return null;
}

/** The result of one resource's preflight: the reason and the fix, or null. */
export function refusalOf(
  resource: ResourceConfig,
  own: Earlier,
  node: string,
  { providers = [], isInBackground, previous, passed, ...known }: Known = {},
): Promise<string | null> {
  // Other groups provide storage and daemons. A missing interface is still worth a report.
  const before = KIND_TRAITS[resource.kind].provides === "network" ? own : [...providers, ...own];
  const mounts = [...before, resource].flatMap((one) => one.kind === "mount" ? [one.path] : []);
  const context = { ...idleContext(node), ...known, mounts };
  const timeout = isInBackground || known.isBeforeMove ? TIMEOUT_MS.patient : TIMEOUT_MS.usual;
  return withTimeout(timeout, async (signal) => {
    try {
      if (providesVolume(resource.kind)) return null;
      await checkValueFiles(valueFilesOf(resource), mounts);
      await createResource(resource, context).preflight(before, signal);
      signal.throwIfAborted();
      passed?.add(resource);
      return null;
    } catch (error) {
      if (!signal.aborted) {
        passed?.delete(resource);
        return errorMessage(error);
      }
      if (previous?.id === resource.id) return previous.why;
      if (passed?.has(resource) ?? true) return null;
      return `the test of its prerequisites did not finish within ${timeout / 1000} s`;
    }
  });
}

/** The context of a resource that is checked but never started. */
export function idleContext(node: string): ResourceContext {
  return {
    node,
    group: "",
    log() {},
    output() {},
    volumes(name) {
      throw new Error(`volume ${name} cannot be started during a check`);
    },
  };
}

/** The disks of a node's replicas, to which only the agent may write. */
export function backingDisksOf(volumes: Config["volumes"], node: string): string[] {
  return volumes.flatMap(({ replicas }) => replicas)
    .filter((replica) => replica.node === node).map(({ disk }) => disk);
}
