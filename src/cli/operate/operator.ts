/**
 * The administrative commands `standby`, `unstandby`, `move`, `unmove`, `stop`, `start` and
 * `cleanup`. Each waits until the cluster has carried out the request, or reports why it could not.
 *
 * @module
 */
import { object } from "@optique/core/constructs";
import { message } from "@optique/core/message";
import { optional } from "@optique/core/modifiers";
import { argument, option } from "@optique/core/primitives";
import { askAgent, askStatus } from "../../api/client.ts";
import type { OperatorCommand } from "../../protocol/operator_command.ts";
import { outagesOf, outageText } from "../../status/health/command_forecast.ts";
import { afterResyncs, type Lag, laggingReplicas } from "../../status/lagging_replicas.ts";
import type { GroupStatus, StatusDocument } from "../../status/types.ts";
import { askForced } from "../../api/forced_command.ts";
import { hasAgentButInvalidConfig, runtimeDirectory } from "../../api/runtime_directory.ts";
import { mayReturnGroups, type Switchover, switchOver } from "../../admin/switchover.ts";
import { awaitCommand } from "../../api/long_command.ts";
import { Attendance, interruptedText } from "../../os/process/attendance.ts";
import { defineCommand } from "../base/command.ts";
import { CommandError, EXIT } from "../../base/exit.ts";
import { groupName, nodeName } from "../base/names.ts";
import { type GlobalOptions, outageOption } from "../base/options.ts";
import { printError, printLine } from "../base/output.ts";
import { groupsNamed, isInstance } from "../../config/constraints/instances.ts";
import { primaryGroupName } from "../../config/constraints/shared.ts";
import { localNode, nodeNamed, openConfig } from "../../config/selection.ts";
import { TERMINAL } from "../base/terminal.ts";
import { awaitResync } from "./resync_wait.ts";

const nodeArgument = optional(argument(nodeName, {
  description: message`The node. Default: the local node.`,
}));
const groupArgument = argument(groupName, {
  description: message`The name of the group.`,
});

export const standbyCommand = defineCommand(
  "standby",
  {
    brief: message`Put a node in standby mode, which keeps all groups away from it.`,
    description:
      `If the other node needs a resync first, the command waits for it while the groups keep running.
      The command is refused if a group would be left without a node.`,
  },
  object({
    target: nodeArgument,
    force: option("--force", {
      description:
        message`Neither wait for a resync nor test the targets. A group that no other node can start is stopped.`,
    }),
  }),
  (options) => runStandby(options, true),
);

export const unstandbyCommand = defineCommand(
  "unstandby",
  message`Take a node out of standby mode, so that it can run groups again.`,
  object({ target: nodeArgument }),
  (options) => runStandby(options, false),
);

export const moveCommand = defineCommand(
  "move",
  message`Move a group to another node (a planned switchover).`,
  object({
    group: groupArgument,
    to: optional(argument(nodeName, {
      description: message`The target node. Default: the best of the other candidate nodes.`,
    })),
    cold: option("--cold", {
      description:
        message`Shut a virtual machine down and boot it on the target, instead of migrating it.`,
    }),
    force: option("--force", {
      description:
        message`Move without testing the target. If the start fails, clients have an outage.`,
    }),
  }),
  runMove,
);

export const unmoveCommand = defineCommand(
  "unmove",
  message`Cancel the effect of a move, so that the prefer and failback settings apply again.`,
  object({ group: groupArgument }),
  runUnmove,
);

export const stopCommand = defineCommand(
  "stop",
  {
    brief: message`Stop a group and keep it stopped on all nodes.`,
    description:
      `The group stays stopped until you run "bascule start". Its volumes remain available on
      one node, for example for a restore or a file system check.`,
  },
  object({ group: groupArgument }),
  runStop,
);

export const startCommand = defineCommand(
  "start",
  message`Start a group that was stopped with "bascule stop".`,
  object({ group: groupArgument, force: outageOption }),
  runStart,
);

export const cleanupCommand = defineCommand(
  "cleanup",
  {
    brief: message`Clear the failures of a group, so that banned nodes can run it again.`,
    description:
      `Run this command after you have fixed the cause. In addition, nodes that do not run the
      group stop any stray copies of its resources. The command also clears the warnings about
      repeated restarts and hidden files.`,
  },
  object({
    group: optional(groupArgument),
    agent: option("--agent", {
      description: message`Clear the count of the local agent's crashes.`,
    }),
  }),
  runCleanup,
);

export async function runStandby(
  options: GlobalOptions & { readonly target: string | undefined; readonly force?: boolean },
  on: boolean,
): Promise<number> {
  const node = options.target ?? await ownName(options);
  if (on && !options.force) {
    await awaitResync(runtimeDirectory(options), (status) => awaitedLags(status, node), "--force");
  }
  const earlier = on ? await askStatus(runtimeDirectory(options)) : undefined;
  const how = options.force && { force: true };
  const command = { type: "standby", node, on, ...how } as const;
  for (const warning of await switchOverAttended(options, command)) {
    printError(
      `warning: ${warning}\nTo return the group, run "bascule unstandby ${node}" and move it`,
    );
  }
  printLine(
    on ? `${node} is in standby mode` : `${node} has left standby mode and can run groups again`,
  );
  if (earlier === undefined) return EXIT.done;
  const before = earlier.groups;
  const emptied = before.filter(({ owner }) => owner === node).map(({ name }) => name);
  const status = await askStatus(runtimeDirectory(options));
  let code: number = EXIT.done;
  for (const { name, owner, state, reason } of status.groups) {
    if (!emptied.includes(name)) continue;
    const why = reason === undefined ? "" : `: ${reason}`;
    // Groups do not move in maintenance mode. Report a failure, because powering the node off now
    // would take them down.
    if (owner === node && ["starting", "running", "frozen"].includes(state)) {
      throw new CommandError(`${name} is still running on ${node}${why}`);
    }
    if (owner !== null && state !== "failed" || isInstance(name)) continue;
    printLine(`${name} is not running on any node${why}`);
    // The target has failed after the forecast. A script must not go on to reboot the node.
    const wasRunning = before.some((each) => each.name === name && each.state === "running");
    if (wasRunning && !options.force) code = EXIT.failed;
  }
  // A node in standby mode still votes, and its disk may serve a Primary whose own disk has failed.
  const outages = outagesOf(status, { type: "shutdown", node });
  if (outages.length > 0) {
    printError(`warning: do not shut ${node} down yet, because ${outageText(outages)}`);
  }
  return code;
}

/** The resyncs to wait for, if standby mode would cause an outage before their end but none after it. */
function awaitedLags(status: StatusDocument, node: string): Lag[] {
  const isHarmful = (each: StatusDocument) => outagesOf(each, { type: "standby", node }).length > 0;
  return isHarmful(status) && !isHarmful(afterResyncs(status)) ? laggingReplicas(status) : [];
}

export async function runMove(
  options: GlobalOptions & {
    readonly group: string;
    readonly to: string | undefined;
    readonly cold?: boolean;
    readonly force?: boolean;
  },
): Promise<number> {
  const { group, to, cold, force } = options;
  const how = { ...(to !== undefined && { to }), ...(cold && { cold }), ...(force && { force }) };
  const command = { type: "move", group, ...how } as const;
  for (const warning of await switchOverAttended(options, command)) {
    printError(`warning: ${warning}\nTo return the group, move it to its previous node`);
  }
  const owner = to ?? (await groups(options)).find(({ name }) => name === group)?.owner;
  printLine(owner ? `${group} has moved to ${owner}` : `${group} has moved`);
  return EXIT.done;
}

export async function runUnmove(
  options: GlobalOptions & { readonly group: string },
): Promise<number> {
  await sendCommand(options, { type: "unmove", group: options.group });
  printLine(`${options.group} now follows its prefer and failback settings again`);
  return EXIT.done;
}

export async function runCleanup(
  options: GlobalOptions & { readonly group: string | undefined; readonly agent?: boolean },
): Promise<number> {
  if (options.agent) {
    await askAgent(runtimeDirectory(options), "POST", "/v1/command", { type: "clearCrashes" });
    printLine("The crashes of the local agent have been cleared");
  }
  if (options.group === undefined) {
    if (options.agent) return EXIT.done;
    throw new CommandError("specify a GROUP or --agent", EXIT.usage);
  }
  await sendCommand(options, { type: "cleanup", group: options.group });
  printLine(`The failures of ${options.group} have been cleared`);
  return EXIT.done;
}

async function runStop(options: GlobalOptions & { readonly group: string }): Promise<number> {
  const { group } = options;
  await sendCommand(options, { type: "stop", group });
  printLine(`${group} is stopped. To start it again, run "bascule start ${group}"`);
  const all = await groups(options);
  for (
    const { id }
      of groupsNamed(all, group)[0]?.resources.filter(({ kind }) => kind === "attachment") ?? []
  ) {
    const volume = id.slice(id.indexOf(":") + 1);
    const { owner, why } = all.find(({ name }) => name === primaryGroupName(volume)) ?? {};
    if (owner && why?.rule === "operator-stop") {
      printLine(`Volume ${volume} remains available on ${owner}`);
    }
  }
  const { owner, why, resources } = all.find(({ name }) => name === group) ??
    {};
  if (!resources?.some(({ kind }) => kind === "volume")) return EXIT.done;
  if (owner) printLine(`The volumes of ${group} remain available on ${owner}`);
  else if (why?.rule === "no-candidate") {
    printLine(`The volumes of ${group} are not available. ${why.text}`);
  }
  return EXIT.done;
}

async function runStart(
  options: GlobalOptions & { readonly group: string; readonly force: boolean },
): Promise<number> {
  const { group } = options;
  await askForced(runtimeDirectory(options), { type: "start", group }, options.force);
  const owner = groupsNamed(await groups(options), group).filter(({ state }) => state !== "unknown")
    .flatMap(({ owner }) => owner ?? []).join(", ");
  printLine(owner ? `${group} is running on ${owner}` : `${group} is running`);
  return EXIT.done;
}

/** Returns the name of the local node. If the configuration file is invalid, the agent is asked. */
async function ownName(options: GlobalOptions): Promise<string> {
  if (!hasAgentButInvalidConfig(options)) return localNode(openConfig(options), options).name;
  const status = await askStatus(runtimeDirectory(options));
  const { node = status.node } = options;
  return nodeNamed(status.nodes, node)?.name ?? node;
}

async function groups(options: GlobalOptions): Promise<readonly GroupStatus[]> {
  const status = await askStatus(runtimeDirectory(options));
  return status.groups;
}

async function sendCommand(options: GlobalOptions, command: OperatorCommand): Promise<void> {
  await awaitCommand(runtimeDirectory(options), command, printError);
}

/** A command that would return a failed group does so even after its terminal is gone. */
async function switchOverAttended(
  options: GlobalOptions,
  command: Switchover,
): Promise<readonly string[]> {
  const run = () => switchOver(runtimeDirectory(options), command, TERMINAL);
  if (!mayReturnGroups(command)) return await run();
  const notice = interruptedText("when the moved groups are serving or have returned");
  using attendance = new Attendance(() => printError(notice));
  return await attendance.during(
    run(),
    'the command was abandoned, so a group that fails may not return. Run "bascule status"',
  );
}
