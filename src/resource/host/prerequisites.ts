/** Checks the prerequisites of a group on this machine, as far as possible without starting it. */
import { FaultError, PUBLIC } from "../../base/causes.ts";
import { errorMessage } from "../../base/errors.ts";
import { KIND_TRAITS, providesVolume } from "../../config/constraints/kind_traits.ts";
import type { Config, ResourceConfig } from "../../config/types.ts";
import type { ResourceContext } from "../kind.ts";
import type { Earlier } from "../preflight.ts";
import { createResource } from "../runner/resource.ts";
import { checkValueFiles, valueFilesOf } from "../value_files.ts";
import {
  type CheckResult,
  EVERYWHERE,
  type HostCheck,
  orRejection,
  runChecks,
} from "./host_check.ts";

/**
 * How long a check of one resource may take, in milliseconds. After a timeout the earlier result
 * stands, so a move must give up first: it would take that result for a new one.
 */
export const TIMEOUT_MS = { usual: 10_000, patient: 40_000 } as const;

/** The parts of a resource's context that the caller knows, and that allow more checks. */
export type Known =
  & Partial<Pick<ResourceContext, "group" | "backingDisks" | "runsElsewhere" | "storage">>
  & Pick<ResourceContext, "isBeforeMove">
  & {
    /** The result of `providersOf` for the group. */
    readonly providers?: Earlier;
    /** Whether no command is waiting for the result, so that a busy machine can be given time. */
    readonly isInBackground?: boolean;
    /** Begins the messages about the resource with this id. By default, they begin with the id. */
    readonly about?: (id: string) => string;
  };

/**
 * Tests whether `node`, this machine, would refuse to start these resources. Returns the first fault,
 * otherwise the first test without an answer, and null if all have passed.
 */
export async function testPrerequisites(
  resources: Earlier,
  node: string,
  known: Known = {},
): Promise<CheckResult | null> {
  let unknown: CheckResult | null = null;
  for await (const result of runChecks(startChecks(resources, node, known), "agent")) {
    if (result.outcome === "fault") return result;
    if (result.outcome === "unknown") unknown ??= result;
  }
  return unknown;
}

/** The rows for the preflights of a group's resources. */
export function startChecks(resources: Earlier, node: string, known: Known): HostCheck[] {
  return resources.map((each, index) => startCheck(each, resources.slice(0, index), node, known));
}

/** The row for one resource's preflight. `own` are the resources that its group starts earlier. */
export function startCheck(
  resource: ResourceConfig,
  own: Earlier,
  node: string,
  { providers = [], isInBackground, about = (id) => `${id}: `, ...known }: Known,
): HostCheck & { readonly about: string } {
  return {
    name: "its prerequisites",
    about: about(resource.id),
    places: EVERYWHERE,
    refuses: known.group,
    timeout: isInBackground || known.isBeforeMove ? TIMEOUT_MS.patient : TIMEOUT_MS.usual,
    run: orRejection(async (signal) => {
      if (providesVolume(resource.kind)) return [];
      // Other groups provide storage and daemons. A missing interface is still worth a report.
      const before = KIND_TRAITS[resource.kind].provides === "network"
        ? own
        : [...providers, ...own];
      const mounts = [...before, resource].flatMap((one) => one.kind === "mount" ? [one.path] : []);
      const context = { ...idleContext(node), ...known, mounts };
      await checkValueFiles(valueFilesOf(resource), mounts);
      const kind = createResource(resource, context);
      await Promise.try(() => kind.preflight(before, signal)).catch((error) => {
        throw kind.quotesNoProgram ? new FaultError(errorMessage(error), PUBLIC) : error;
      });
      return [];
    }),
  };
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
