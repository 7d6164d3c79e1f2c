/**
 * Decisions that only an administrator may make: `bascule confirm-off` and `bascule volume promote
 * --force`. Both commands describe the risk and ask for confirmation before they change anything.
 *
 * @module
 */
import { object } from "@optique/core/constructs";
import { message } from "@optique/core/message";
import { optional } from "@optique/core/modifiers";
import { argument, option } from "@optique/core/primitives";
import { askAgent, askStatus } from "../../api/client.ts";
import { mountOf } from "../../config/groups/mounts.ts";
import type { Config, GroupConfig } from "../../config/types.ts";
import type { GroupStatus, StatusDocument } from "../../status/types.ts";
import { runtimeDirectory } from "../../api/runtime_directory.ts";
import { defineCommand } from "../base/command.ts";
import { CommandError, EXIT } from "../../base/exit.ts";
import { localNode, openConfig } from "../../config/selection.ts";
import { nodeName, volumeName } from "../base/names.ts";
import { type GlobalOptions, yesOption } from "../base/options.ts";
import { printLine } from "../base/output.ts";
import { confirm } from "../base/terminal.ts";

export const confirmOffCommand = defineCommand(
  "confirm-off",
  {
    brief: message`Confirm manually that a node is powered off, when fencing has failed.`,
    description:
      `Run this command on the surviving node of a two-node cluster, or on the node that is waiting to
      take over a group that has requires_fence or has lost its only volume. That node can then take over.
      Warning: if the other node is still running, the result is split brain, and the writes of one
      node will be lost.`,
  },
  object({
    target: argument(nodeName, {
      description: message`The node that is powered off.`,
    }),
    yes: yesOption,
  }),
  runConfirmOff,
);

export const volumePromoteCommand = defineCommand(
  "promote",
  {
    brief: message`Force the local replica to become Primary, even if it is out of date.`,
    description:
      `Use this command only if the nodes with newer data, or the majority of the voters, are
      permanently lost. Without --force, it only shows the risk. Warning: all writes that the local
      replica has missed are lost.`,
  },
  object({
    volume: argument(volumeName, {
      description: message`The volume. All other volumes of its group are promoted with it.`,
    }),
    force: optional(option("--force", {
      description:
        message`Promote the replica, and accept the loss of the writes that it has missed.`,
    })),
    yes: yesOption,
  }),
  runPromote,
);

export async function runConfirmOff(
  options: GlobalOptions & { readonly target: string; readonly yes: boolean | undefined },
): Promise<number> {
  const { target } = options;
  printLine(`You are confirming that ${target} is powered off, or has just been power-cycled.`);
  printLine(
    `WARNING: if ${target} is still running, both nodes will run the services (split brain).\n` +
      `Their data will diverge, and the writes of one node will be lost.`,
  );
  confirm(`Is ${target} powered off?`, options.yes === true);
  await askAgent(runtimeDirectory(options), "POST", "/v1/command", {
    type: "confirmOff",
    node: target,
  });
  printLine(`${target} is considered powered off until it sends a heartbeat again`);
  return EXIT.done;
}

/**
 * Returns exit code 0 once the group runs on the local node, and otherwise throws a {@link
 * CommandError}.
 */
export async function runPromote(
  options: GlobalOptions & {
    readonly volume: string;
    readonly force: boolean | undefined;
    readonly yes: boolean | undefined;
  },
): Promise<number> {
  const config = openConfig(options);
  const node = localNode(config, options).name;
  const group = groupOf(config, options.volume);
  const directory = runtimeDirectory(options);
  const status = await askStatus(directory);
  refuseChangedDisk(status, group, node);
  for (const line of promotionRisk(status, group, node)) printLine(line);
  for (const line of resetRisk(config.groups, options.volume, node)) printLine(line);
  if (options.force !== true) {
    throw new CommandError(
      `volume ${options.volume}: nothing was changed. To continue with the data on ${node}, ` +
        "add --force",
      EXIT.usage,
    );
  }
  confirm(
    `Continue with the data on ${node}, and lose all writes that ${node} has missed?`,
    options.yes === true,
  );
  await askAgent(directory, "POST", "/v1/command", { type: "promote", group: group.name });
  printLine(`${group.name} is running on ${node}. The data on ${node} is now authoritative`);
  return EXIT.done;
}

function refuseChangedDisk({ volumes }: StatusDocument, group: GroupConfig, node: string): void {
  const found = volumes.find(({ name, changed }) =>
    changed?.[node] !== undefined &&
    group.resources.some((each) => each.kind === "volume" && each.volume === name)
  );
  if (found === undefined) return;
  throw new CommandError(
    `volume ${found.name}: the disk of ${node} was used outside bascule and cannot be promoted. ` +
      `Check the data and run "bascule volume accept ${found.name}" on ${node} first`,
  );
}

function groupOf(config: Config, volume: string): GroupConfig {
  const group = config.groups.find(({ resources }) =>
    resources.some((each) => each.kind === "volume" && each.volume === volume)
  );
  if (group !== undefined) return group;
  const known = config.volumes.some(({ name }) => name === volume);
  const names = config.volumes.map(({ name }) => name).join(", ");
  const none =
    'No volumes are configured. To continue without a majority, run "bascule quorum force"';
  throw new CommandError(
    known
      ? `volume ${volume}: the volume is not in any group. Add "volume:${volume}" to the resources of a group`
      : `${config.file}: there is no volume ${volume}. ${
        names === "" ? none : `Specify one of ${names}`
      }`,
    EXIT.usage,
  );
}

/**
 * Describes the writes that a forced promotion may lose, and its consequences for the other nodes.
 */
export function promotionRisk(status: StatusDocument, group: GroupConfig, node: string): string[] {
  const seen = status.groups.find(({ name }) => name === group.name);
  const lines = [`group ${group.name}: ${ownerText(seen, node)}`];
  for (const { name, upToDate, disk, role } of status.volumes) {
    if (!group.resources.some((each) => each.kind === "volume" && each.volume === name)) continue;
    // If a replica's node has been unreachable since the agent started, only the replica's id is
    // known.
    const holders = upToDate.map((each) =>
      status.nodes.some(({ name }) => name === each) ? each : `replica ${each}`
    );
    const others = holders.filter((each) => each !== node);
    const here = upToDate.includes(node);
    lines.push(
      `volume ${name}: the replica on ${node} is ${disk}, ${role}; ` +
        (upToDate.length === 0
          ? `${node} does not know which replicas are in sync`
          : `all acknowledged writes are on ${holders.join(" and ")}`),
    );
    if (!here) {
      lines.push(
        `  DATA LOSS if you continue: any writes that ${
          others.join(" or ") || "another replica"
        } ` +
          `acknowledged after the replica on ${node} went out of sync`,
      );
    } else if (others.length > 0) {
      lines.push(
        `  according to the cluster state on ${node}, its replica is in sync, but that state is ` +
          `out of date if ${others.join(" and ")} continued without ${node}`,
      );
    }
  }
  for (const { name, state, heardAgo } of status.nodes) {
    if (name === node || state === "online") continue;
    const ago = heardAgo === null || heardAgo === undefined
      ? `no heartbeat since the agent on ${node} started`
      : `last heartbeat ${Math.round(heardAgo / 1000)} s ago`;
    lines.push(`node ${name}: ${state}, ${ago}`);
  }
  lines.push(
    "After the promotion, the other replicas stay unchanged and disconnected (StandAlone). To DISCARD the",
    `data on such a replica and resync it from ${node}, run "bascule volume discard" on that replica's node.`,
    "An unreachable node suspends its groups as soon as it learns of the promotion. Until then, both",
    "nodes may serve clients.",
  );
  return lines;
}

/** The caches of GFS2 may no longer match the volume, and only a reset discards them. */
export function resetRisk(groups: readonly GroupConfig[], volume: string, node: string): string[] {
  const mount = mountOf(groups, volume);
  return mount?.gfs2 === undefined ? [] : [
    `WARNING: every node that has GFS2 mounted on ${mount.path} WILL BE RESET by the promotion, even ${node}.`,
    "This interrupts all groups of those nodes. Stop their other services first.",
  ];
}

/** Describes the group's active node as `node` sees it, and warns if it may still be serving. */
function ownerText(group: GroupStatus | undefined, node: string): string {
  const { owner = null, state = "unknown", epoch = 0 } = group ?? {};
  const warning = "MAY STILL BE SERVING CLIENTS. Check that machine first";
  if (state === "unknown" && owner === null) {
    return `${node} does not know which node is active. An unreachable node ${warning}`;
  }
  const recorded = owner === null
    ? "no node is recorded as active"
    : `the last known active node is ${owner}`;
  return `${recorded} (epoch ${epoch}). ` +
    (state === "unknown" ? `${owner} is unreachable and ${warning}` : `The group is ${state}`);
}
