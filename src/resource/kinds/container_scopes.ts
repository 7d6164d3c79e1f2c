/**
 * Puts containers under the guard before they start. An engine derives a container's cgroup from
 * its id, so the cgroup is known in advance. With systemd, the cgroup belongs to a scope, whose
 * drop-in refuses a start that the engine carries out after the lease has expired.
 * `pending_starts.ts` covers such a start with the cgroupfs driver.
 */

import { basename, join } from "node:path";
import type { ResourceContext } from "../kind.ts";
import {
  dropInPath,
  dropInText,
  removeDropIn,
  removeStartBlock,
  RUNTIME_UNITS,
  writeUnitFile,
} from "../systemd/drop_in.ts";
import { refreshDropInCache } from "../systemd/reload.ts";
import { prepareShutdownOrder } from "../systemd/shutdown_order.ts";
import { hasSystemd, systemctl } from "../systemd/systemctl.ts";

/** The properties that determine the cgroup of a container. */
export interface Placed {
  readonly id: string;
  readonly runtime: "docker" | "libpod";
  /** A slice or a path. Empty for the engine's default. */
  readonly cgroupParent: string;
}

const DEFAULTS = {
  docker: { slice: "system.slice", path: "docker", prefix: "" },
  libpod: { slice: "machine.slice", path: "libpod_parent", prefix: "libpod-" },
} as const;
const DAEMONS = ["docker.service", "containerd.service"];

/** Tells the guard the cgroups for both the systemd and the cgroupfs driver. Throws if it is full. */
export function guardContainers(
  { guard }: ResourceContext,
  resource: string,
  containers: readonly Placed[],
): void {
  if (guard === undefined) return;
  for (const container of containers) {
    const { runtime, cgroupParent } = container;
    const { slice } = DEFAULTS[runtime];
    if (hasSystemd()) {
      const Slice = cgroupParent.endsWith(".slice") ? basename(cgroupParent) : slice;
      const Id = scopeOf(container);
      guard.addUnit(resource, { Id, Slice, LoadState: "loaded", ControlGroup: "" });
    }
    if (!guard.addCgroup(resource, cgroupfsName(container))) {
      throw new Error("the group has more containers than its guard can cover. Split the group");
    }
  }
}

/** The name of a container's cgroup with the cgroupfs driver. */
export function cgroupfsName({ id, runtime, cgroupParent }: Placed): string {
  const { path, prefix } = DEFAULTS[runtime];
  return join("/", cgroupParent || path, prefix + id);
}

/** Writes the drop-ins of containers that are about to start. A new scope needs no reload. */
export async function prepareScopes(
  { log }: ResourceContext,
  resource: string,
  containers: readonly Placed[],
  signal: AbortSignal,
): Promise<void> {
  if (!hasSystemd() || Deno.uid() !== 0) return;
  const before = await orderShutdown(signal).catch((error) => {
    signal.throwIfAborted();
    log("warning", `${resource}: a shutdown may stop it out of order: ${error.message}`);
    return null;
  });
  for (const unit of containers.flatMap(unitsOf)) {
    writeUnitFile(dropInPath(unit), dropInText({ unit, isMonitored: true, before }));
    removeStartBlock(unit);
  }
  await refreshDropInCache(signal).catch((error) => {
    signal.throwIfAborted();
    log("warning", `${resource}: systemd may ignore its drop-ins: ${error.message}`);
  });
}

/** Removes the drop-ins of containers that the engine has confirmed as stopped. */
export function releaseScopes(containers: readonly Placed[]): void {
  if (hasSystemd()) containers.flatMap(unitsOf).forEach((unit) => removeDropIn(unit));
}

/** Keeps Docker up during a shutdown until the agent has exited. Returns the agent's target. */
async function orderShutdown(signal: AbortSignal): Promise<string | null> {
  const order = await prepareShutdownOrder(signal);
  if (order === null) return null;
  const target = `engines-${order.target}`;
  writeUnitFile(
    `${RUNTIME_UNITS}/${target}`,
    "[Unit]\nDescription=Container engines that bascule needs during a shutdown\n" +
      `After=${DAEMONS.filter((unit) => !order.later.has(unit)).join(" ")}\n` +
      `Before=${order.target}\n`,
  );
  await systemctl(["start", "--job-mode=ignore-dependencies", "--", target], signal);
  return order.target;
}

/** conmon passes the SIGTERM of a shutdown on to its container, so its scope needs the order too. */
function unitsOf(container: Placed): string[] {
  const conmon = container.runtime === "libpod" ? [`libpod-conmon-${container.id}.scope`] : [];
  return [scopeOf(container), ...conmon];
}

function scopeOf({ runtime, id }: Placed): string {
  return `${runtime}-${id}.scope`;
}
