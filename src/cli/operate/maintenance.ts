/**
 * `bascule maintenance`: work on the cluster without the cluster answering.
 *
 * @module
 */
import { object } from "@optique/core/constructs";
import { message } from "@optique/core/message";
import { argument, option } from "@optique/core/primitives";
import { choice } from "@optique/core/valueparser";
import type { StatusDocument } from "../../status/types.ts";
import { askAgent, runtimeDirectory } from "../base/ask_agent.ts";
import { defineCommand } from "../base/command.ts";
import { CommandError, EXIT } from "../base/exit.ts";
import type { GlobalOptions } from "../base/options.ts";
import { printLine } from "../base/output.ts";

const BEGUN = [
  "maintenance is on: nothing is started, stopped or moved until bascule maintenance off",
  'Fencing continues: with quorum = "fencing", a node that stops responding may be switched off.',
];
const ENDED = [
  "maintenance is off: the cluster decides again",
  'Each node first stops stray copies of groups that it does not run, and reports them in "bascule events".',
];

/** The command `maintenance`. */
export const maintenanceCommand = defineCommand(
  "maintenance",
  message`Switch the cluster's decisions off and on: in maintenance nothing is started, stopped or moved, nothing fails over, and all is still watched and shown. A lost lease still freezes its group, and fencing continues. An agent that is stopped in maintenance takes its groups down with it, and they stay down until maintenance ends. Maintenance cannot be ended while the owner of a group is unreachable, except with --force.`,
  object({
    what: argument(choice(["on", "off", "status"], { metavar: "on|off|status" }), {
      description: message`What to do; status says which of the two it is.`,
    }),
    force: option("--force", {
      description:
        message`With off: end maintenance although the owner of a group is unreachable. If the group is still running on that node, it will run twice.`,
    }),
  }),
  runMaintenance,
);

/** Exit code 0 when it is done; otherwise throws a `CommandError`. */
export async function runMaintenance(
  options: GlobalOptions & { readonly what: "on" | "off" | "status"; readonly force: boolean },
): Promise<number> {
  const { force } = options;
  if (force && options.what !== "off") {
    throw new CommandError('--force applies only to "bascule maintenance off"', EXIT.usage);
  }
  const directory = runtimeDirectory(options);
  if (options.what === "status") {
    const document = await askAgent(directory, "GET", "/v1/status") as StatusDocument;
    printLine(`maintenance is ${document.maintenance ? "on" : "off"}`);
    return EXIT.done;
  }
  const on = options.what === "on";
  // Older agents refuse a command with a key that they do not know.
  const command = { type: "maintenance", on, ...(force && { force }) } as const;
  await askAgent(directory, "POST", "/v1/command", command);
  for (const line of on ? BEGUN : ENDED) printLine(line);
  return EXIT.done;
}
