/** Changes the timeouts and health checks of resources while they run. */
import { supervisionOf } from "../../config/changes/resource_changes.ts";
import type { ResourceConfig } from "../../config/types.ts";
import type { ResourceKind } from "../kind.ts";

/** Each resource has its own copy of its settings, from which it reads a timeout at each use. */
const SETTINGS = new WeakMap<ResourceKind, ResourceConfig>();

/** Creates a resource whose supervision {@linkcode retune} can change. */
export function tunable(
  config: ResourceConfig,
  create: (own: ResourceConfig) => ResourceKind,
): ResourceKind {
  const own = { ...config };
  const resource = create(own);
  SETTINGS.set(resource, own);
  return resource;
}

/** Gives each resource the settings at its index. An operation in progress keeps its time limit. */
export function retune(
  resources: readonly ResourceKind[],
  configs: readonly ResourceConfig[],
): void {
  for (const [index, resource] of resources.entries()) {
    Object.assign(SETTINGS.get(resource)!, supervisionOf(configs[index]!));
    resource.follow?.(configs[index]!);
  }
}
