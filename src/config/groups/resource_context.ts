/** The context that all resource readers share, and the default timeouts of all resource kinds. */
import type { Claims } from "../values/claims.ts";
import type { MountContext } from "./mounts.ts";
import type { NodeSet } from "../sections/nodes.ts";
import type { Problems } from "../syntax/problem.ts";
import type { ResourceBase } from "../types.ts";
import type { VolumeDeclaration } from "../sections/volumes.ts";
import type { ProviderSet } from "../sections/providers.ts";

const DEFAULTS = {
  startTimeout: 30_000,
  stopTimeout: 30_000,
  monitorInterval: 5_000,
  monitorTimeout: 10_000,
  restarts: 3,
  restartWindow: 300_000,
} as const;

/** The context in which resources are validated. Each group has its own. */
export interface ResourceContext extends MountContext {
  readonly group: string;
  readonly volumes: ReadonlyMap<string, VolumeDeclaration>;
  readonly nodes: NodeSet;
  readonly providers: ProviderSet;
  readonly claims: Claims;
  readonly problems: Problems;
}

/** The timeouts and restart limits that all resource kinds share. */
export type Times = Omit<ResourceBase, "id">;

/**
 * Returns the default timeouts. `monitored` is true if the resource has a periodic health check.
 */
export function times(monitored: boolean): Times {
  return { ...DEFAULTS, monitorInterval: monitored ? DEFAULTS.monitorInterval : 0 };
}
