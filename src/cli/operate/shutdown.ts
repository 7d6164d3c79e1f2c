/**
 * `bascule shutdown`: stops one node or the whole cluster in a safe order.
 *
 * @module
 */
import { object } from "@optique/core/constructs";
import { message } from "@optique/core/message";
import { option } from "@optique/core/primitives";
import { askStatus, hasSocket, statusIfRunning } from "../../api/client.ts";
import { errorMessage } from "../../base/errors.ts";
import { openConfig } from "../../config/selection.ts";
import { type JournalEntry, readJournal } from "../../status/journal_entries.ts";
import { pause } from "../../os/process/timers.ts";
import type { StatusDocument } from "../../status/types.ts";
import { runtimeDirectory } from "../../api/runtime_directory.ts";
import { askForced } from "../../api/forced_command.ts";
import { outagesOf, refusalText } from "../../status/health/command_forecast.ts";
import { afterResyncs, laggingReplicas } from "../../status/lagging_replicas.ts";
import { defineCommand } from "../base/command.ts";
import { CommandError, EXIT } from "../../base/exit.ts";
import { type GlobalOptions, outageOption, yesOption } from "../base/options.ts";
import { printError, printLine } from "../base/output.ts";
import { confirm } from "../base/terminal.ts";
import { awaitResync } from "./resync_wait.ts";
import { assertStopped, shutdownSteps } from "./shutdown_steps.ts";

/** The interval at which the agent is polled, in milliseconds. */
const POLL = 200;

interface ShutdownOptions extends GlobalOptions {
  readonly all: boolean;
  readonly poweroff: boolean;
  readonly reboot: boolean;
  readonly dryRun: boolean;
  readonly noWait: boolean;
  readonly force: boolean;
  readonly yes: boolean | undefined;
}

export const shutdownCommand = defineCommand(
  "shutdown",
  {
    brief: message`Shut down the local node or the whole cluster in a safe order.`,
    description:
      `The command first waits until the replicas are in sync. Without --all, the groups of the
      local node then move to another node, and the command is refused if a group would be left without
      a node. With --all, every group stops where it runs, and the passive
      node, the active node and the witness stop in that order. Nothing has to be undone afterwards: the
      groups start when the agents are started again, in any order.`,
  },
  object({
    all: option("--all", { description: message`Shut down every node of the cluster.` }),
    poweroff: option("--poweroff", {
      description: message`Power off each machine after its agent has stopped.`,
    }),
    reboot: option("--reboot", {
      description: message`Reboot each machine after its agent has stopped.`,
    }),
    dryRun: option("--dry-run", { description: message`Print the steps and change nothing.` }),
    noWait: option("--no-wait", {
      description:
        message`Do not wait for a resync. Until it has finished, only the node with the newest data can run the group.`,
    }),
    force: outageOption,
    yes: yesOption,
  }),
  runShutdown,
);

/** Exit code 0 when the local agent and its groups have stopped; otherwise throws a `CommandError`. */
export async function runShutdown(options: ShutdownOptions): Promise<number> {
  const { all, poweroff, reboot } = options;
  if (poweroff && reboot) {
    throw new CommandError("--poweroff and --reboot cannot be used together", EXIT.usage);
  }
  const action = poweroff ? "poweroff" : reboot ? "reboot" : "stop";
  const directory = runtimeDirectory(options);
  const status = await askStatus(directory);
  for (const line of shutdownSteps(status, all, action, !options.noWait)) printLine(line);
  const plan = { type: "shutdown", node: status.node } as const;
  const outages = outagesOf(options.noWait ? status : afterResyncs(status), plan);
  const isRefused = !all && !options.force && outages.length > 0;
  if (options.dryRun) {
    if (isRefused) printLine("Without --force, the shutdown would be refused.");
    return EXIT.done;
  }
  if (isRefused) throw new CommandError(refusalText(outages, plan));
  confirm(`Shut down ${all ? `cluster ${status.cluster}` : status.node}?`, options.yes === true);
  // The resyncs end before the groups stop, so that the wait adds no downtime.
  if (!options.noWait) await awaitResync(directory, laggingReplicas, "--no-wait");
  const began = new Date().toISOString();
  await askForced(directory, { type: "shutdown", all, action }, options.force);
  printLine("The shutdown has begun. It continues even if this command is interrupted.");
  // The agent limits the duration of its own shutdown.
  while (hasSocket(directory) && await isSameAgent(directory, status)) await pause(POLL);
  printLine(`The agent on ${status.node} has stopped.`);
  assertStopped(eventsSince(options, began));
  if (action === "stop") {
    printLine(
      `To start again, run "systemctl start bascule" on ${all ? "every node" : status.node}.`,
    );
  }
  return EXIT.done;
}

/** The agent cannot answer after its end, so only its event log tells how the shutdown went. */
function eventsSince(options: GlobalOptions, time: string): JournalEntry[] {
  try {
    const state = options.paths.state ?? openConfig(options).paths.state;
    return readJournal(state).filter((entry) => entry.time >= time);
  } catch (error) {
    printError(`warning: the event log of the shutdown cannot be read: ${errorMessage(error)}`);
    return [];
  }
}

async function isSameAgent(directory: string, { incarnation }: StatusDocument): Promise<boolean> {
  return (await statusIfRunning(directory))?.incarnation === incarnation;
}
