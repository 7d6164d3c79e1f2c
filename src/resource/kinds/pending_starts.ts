/**
 * Tells the guard which containers Docker has been asked to start. The daemon may carry out such a
 * request at any later time, and with the cgroupfs driver nothing refuses it. A guard that fires
 * therefore leaves a watcher (src/native/guard_late_starts.h) until the list is withdrawn.
 */

import { rmSync } from "node:fs";
import { resolve } from "node:path";
import { errorMessage } from "../../base/errors.ts";
import { replaceVolatileFile } from "../../os/disk/durable_file.ts";
import { cgroupDirectory } from "../../os/process/cgroup.ts";
import type { ResourceContext } from "../kind.ts";
import { cgroupfsName, type Placed } from "./container_scopes.ts";

/** With cgroup v1, Docker does not start without this hierarchy. */
const DEVICES = "/sys/fs/cgroup/devices";

/** Call this before the request. Podman has no daemon, so its start ends with the guarded command. */
export function announceStarts(
  context: ResourceContext,
  resource: string,
  containers: readonly Placed[],
): void {
  const life = context.guard?.enclosure()?.environment.BASCULE_GUARD;
  const names = containers.filter(({ runtime }) => runtime === "docker").map(cgroupfsName);
  if (life === undefined || names.length === 0) return;
  const directories = names.flatMap((name) => [cgroupDirectory(name) ?? [], DEVICES + name].flat());
  const path = pathOf(context, resource);
  try {
    replaceVolatileFile(path, [`BASCULE_GUARD=${life}`, ...directories, ""].join("\0"));
    context.guard?.addPendingStarts(path);
  } catch (error) {
    // A full disk must not keep the service down.
    const why = errorMessage(error);
    context.log("warning", `${resource}: the guard would miss a delayed start: ${why}`);
  }
}

/** Call this when the engine has confirmed the start, or a later stop. */
export function withdrawStarts(context: ResourceContext, resource: string): void {
  if (context.runtimeDir !== undefined) rmSync(pathOf(context, resource), { force: true });
}

function pathOf({ runtimeDir = "/run/bascule", group }: ResourceContext, resource: string): string {
  return resolve(runtimeDir, `starting.${group}.${encodeURIComponent(resource)}`);
}
