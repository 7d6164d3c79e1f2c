/**
 * Resources, which make up a group, and how each kind is started, stopped and monitored.
 *
 * - `runner/runner.ts` is the pure state machine of a group: start and stop order, timeouts,
 *   restarts and the escalation of a failed stop.
 * - `runner/group_runner.ts` carries out its operations and reports the results to the agent.
 * - `kinds/` has one implementation of {@linkcode ResourceKind} for each kind, and `mount/` has the
 *   one for file systems.
 * - `guard/` ensures that nothing they start keeps running after the lease expires.
 * - `strays/` finds and stops the copies that the cluster has not started.
 * - `host/` checks whether a machine has what the resources need.
 * - `process/` runs child processes in their own process groups.
 *
 * @module
 */

import { providesStorage } from "../../config/constraints/kind_traits.ts";
import { healthWaitOf } from "../../config/constraints/resource_times.ts";
import type { GroupConfig, ResourceConfig } from "../../config/types.ts";
import { isBind } from "../../config/groups/bind_mounts.ts";
import { BindMountKind } from "../mount/bind_mount.ts";
import { CommandKind } from "../kinds/command.ts";
import { ComposeKind } from "../compose/compose.ts";
import { ContainerKind } from "../kinds/container.ts";
import type { GroupContext } from "./group_ports.ts";
import { HeartbeatKind } from "../kinds/heartbeat.ts";
import { IpKind } from "../kinds/ip.ts";
import type { ResourceContext, ResourceKind } from "../kind.ts";
import { VmKind } from "../vm/vm.ts";
import { LsbKind } from "../kinds/lsb.ts";
import { MountKind } from "../mount/mount.ts";
import { Ocfs2MountKind } from "../mount/ocfs2_mount.ts";
import { Gfs2MountKind } from "../mount/gfs2/gfs2_mount.ts";
import { OcfKind } from "../kinds/ocf.ts";
import { ProcessKind } from "../kinds/process.ts";
import { isCostlyToStart } from "./retries.ts";
import type { RunnerResource } from "./runner_types.ts";
import { SystemdKind } from "../kinds/systemd.ts";
import { VolumeKind } from "../kinds/volume.ts";
import { RouteKind } from "../kinds/route.ts";
import type { Preflight } from "../preflight.ts";
import { isProvided } from "../../config/resource_types.ts";
import { ProvidedKind } from "../kinds/provided.ts";
import { resumeReading } from "../process/output/outlet.ts";

/** Creates the implementation of a configured resource, without starting it. */
export function createResource(
  config: ResourceConfig,
  context: ResourceContext,
): ResourceKind & Preflight {
  if (isProvided(config)) return new ProvidedKind(config, context);
  switch (config.kind) {
    case "volume":
    case "attachment":
      return new VolumeKind(config, context);
    case "mount":
      if (config.ocfs2 !== undefined) return new Ocfs2MountKind(config, config.ocfs2, context);
      if (config.gfs2 !== undefined) return new Gfs2MountKind(config, config.gfs2, context);
      return isBind(config) ? new BindMountKind(config, context) : new MountKind(config, context);
    case "ip":
      return new IpKind(config, context);
    case "route":
      return new RouteKind(config, context);
    case "process":
      return new ProcessKind(config, context);
    case "command":
      return new CommandKind(config, context);
    case "systemd":
      return new SystemdKind(config, context);
    case "lsb":
      return new LsbKind(config, context);
    case "heartbeat":
      return new HeartbeatKind(config, context);
    case "ocf":
      return new OcfKind(config, context);
    case "compose":
      return new ComposeKind(config, context);
    case "container":
      return new ContainerKind(config, context);
    case "vm":
      return new VmKind(config, context);
  }
}

/** Derives a resource's context from that of its group, and resumes the reading of its output. */
export function contextOf(
  group: GroupContext,
  { name, resources }: GroupConfig,
  index: number,
): ResourceContext {
  const { id } = resources[index]!;
  const context: ResourceContext = {
    ...group,
    group: name,
    before: resources.slice(0, index),
    mounts: resources.flatMap((one) => one.kind === "mount" ? [one.path] : []),
    log: (level, text) => group.log(level, text, id),
  };
  resumeReading(context, id);
  return context;
}

/** Describes a group's resources for the pure runner. */
export function forRunner(
  { resources }: GroupConfig,
  kinds: readonly ResourceKind[],
  { stopTime }: Pick<GroupContext, "stopTime">,
): RunnerResource[] {
  return resources.map((each, index) => ({
    ...each,
    startTimeout: each.startTimeout + healthWaitOf(each),
    // A push may change the timeout of a volume without replacing its resource.
    get stopTimeout() {
      return stopTime?.(each) ?? each.stopTimeout;
    },
    isStorage: providesStorage(each),
    get isCostly() {
      return kinds[index]!.runsJobs ?? isCostlyToStart(each);
    },
    suspends: kinds[index]!.suspend !== undefined,
  }));
}
