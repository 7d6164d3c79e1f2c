/**
 * `bascule maintenance`: suspends and resumes the cluster's automatic actions.
 *
 * @module
 */
import { object } from "@optique/core/constructs";
import { message } from "@optique/core/message";
import { argument, option } from "@optique/core/primitives";
import { choice } from "@optique/core/valueparser";
import { askAgent, askStatus } from "../../api/client.ts";
import type { StatusDocument } from "../../status/types.ts";
import { runtimeDirectory } from "../../api/runtime_directory.ts";
import { defineCommand } from "../base/command.ts";
import { CommandError, EXIT } from "../../base/exit.ts";
import type { GlobalOptions } from "../base/options.ts";
import { printLine } from "../base/output.ts";

const BEGUN =
  'maintenance is on: no group will be started, stopped or moved until you run "bascule maintenance off"';
const FENCING = "Fencing continues: a node that stops responding may be powered off.";
const ENDED = [
  "maintenance is off: automatic failover and recovery are enabled again",
  'Each reachable node first stops stray copies of groups that it does not run, and reports them in "bascule events".',
];

export const maintenanceCommand = defineCommand(
  "maintenance",
  {
    brief: message`Turn maintenance mode on or off.`,
    description:
      `In maintenance mode, the cluster does not start, stop or move groups, and nothing fails
      over. Monitoring and fencing continue, and a group is still suspended if its node loses the lease.
      If you stop an agent in maintenance mode, its groups stop too, and stay down until maintenance mode
      ends. The agent also stops the services of the cluster that you have started manually on its node.
      Maintenance mode cannot be ended while a node that may be running a group is unreachable, or if
      a running group would be left without a node, except with --force.`,
  },
  object({
    what: argument(choice(["on", "off", "status"], { metavar: "on|off|status" }), {
      description: message`Turn maintenance mode on or off, or show whether it is on.`,
    }),
    force: option("--force", {
      description:
        message`With off: end maintenance mode even if a node that may be running a group is unreachable, or a running group would stop. If the group is still running on the unreachable node, it will run twice.`,
    }),
  }),
  runMaintenance,
);

export async function runMaintenance(
  options: GlobalOptions & { readonly what: "on" | "off" | "status"; readonly force: boolean },
): Promise<number> {
  const { force } = options;
  if (force && options.what !== "off") {
    throw new CommandError('--force applies only to "bascule maintenance off"', EXIT.usage);
  }
  const directory = runtimeDirectory(options);
  if (options.what === "status") {
    const document = await askStatus(directory);
    printLine(`maintenance is ${document.maintenance ? "on" : "off"}`);
    return EXIT.done;
  }
  const on = options.what === "on";
  const command = { type: "maintenance", on, ...(force && { force }) } as const;
  await askAgent(directory, "POST", "/v1/command", command);
  printLine(on ? BEGUN : ENDED.join("\n"));
  const document = await askStatus(directory);
  if (!on) warnOfUnsearched(document);
  else if (document.quorum.mode === "fencing") printLine(FENCING);
  return EXIT.done;
}

/** No agent can know of a service that was started on a node after that node's agent had ended. */
function warnOfUnsearched({ nodes }: StatusDocument): void {
  for (const { name } of nodes.filter((it) => it.state === "offline" && it.role === "data")) {
    printLine(
      `WARNING: ${name} is unreachable and cannot be searched for stray copies. A service that was ` +
        `started manually on ${name} may run twice. Stop such services, or start the agent on ${name}.`,
    );
  }
}
