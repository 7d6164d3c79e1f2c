/**
 * Resources: what a group consists of, and how each kind is started, stopped and watched.
 *
 * - `runner.ts` is the pure order of things in a group: start one after the other, stop in reverse,
 *   deadlines, restarts, the ladder of a stop that fails;
 * - `group_runner.ts` carries its wishes out at the resources of one group and tells the agent;
 * - `ip.ts`, `mount.ts`, `process.ts`, `command.ts`, `volume.ts`, `systemd.ts`, `lsb.ts`,
 *   `heartbeat.ts`, `ocf.ts`, `container.ts`: one file a kind, behind {@linkcode ResourceKind};
 * - `guard/` lets nothing that they start run beyond the lease;
 * - `findings.ts` says what this machine lacks for them;
 * - `mount_table.ts`, `file_users.ts`: what is mounted, and who uses it;
 * - `child.ts`, `process_group.ts`, `account.ts`: children in process groups of their own.
 *
 * @module
 */

import type { GroupConfig, ResourceConfig } from "../../config/types.ts";
import { CommandKind } from "../kinds/command.ts";
import { ContainerKind } from "../kinds/container.ts";
import type { GroupContext } from "./group_ports.ts";
import { HeartbeatKind } from "../kinds/heartbeat.ts";
import { IpKind } from "../kinds/ip.ts";
import type { ResourceContext, ResourceKind } from "../kind.ts";
import { LsbKind } from "../kinds/lsb.ts";
import { MountKind } from "../mount/mount.ts";
import { OcfKind } from "../kinds/ocf.ts";
import { ProcessKind } from "../kinds/process.ts";
import type { RunnerResource } from "./runner_types.ts";
import { SystemdKind } from "../kinds/systemd.ts";
import { VolumeKind } from "../kinds/volume.ts";

/** The resource that a configuration describes. Nothing happens before its first operation. */
export function createResource(config: ResourceConfig, context: ResourceContext): ResourceKind {
  switch (config.kind) {
    case "volume":
      return new VolumeKind(config, context);
    case "mount":
      return new MountKind(config, context);
    case "ip":
      return new IpKind(config, context);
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
    case "container":
      return new ContainerKind(config, context);
  }
}

/** What the runner has to know of a group's resources. */
export function forRunner(
  { resources }: GroupConfig,
  kinds: readonly ResourceKind[],
  { stopTime }: Pick<GroupContext, "stopTime">,
): RunnerResource[] {
  return resources.map((each, index) => ({
    ...each,
    stopTimeout: stopTime?.(each) ?? each.stopTimeout,
    suspends: kinds[index]!.suspend !== undefined,
  }));
}
