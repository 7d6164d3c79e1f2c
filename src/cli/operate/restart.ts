/**
 * `bascule restart`: restarts the local agent while its groups keep running, or restarts a group on
 * its active node.
 *
 * @module
 */
import { object } from "@optique/core/constructs";
import { message } from "@optique/core/message";
import { optional } from "@optique/core/modifiers";
import { argument, option } from "@optique/core/primitives";
import { string } from "@optique/core/valueparser";
import { defineCommand } from "../base/command.ts";
import { groupName } from "../base/names.ts";
import { runRestart } from "../../admin/restart/restart.ts";

export const restartCommand = defineCommand(
  "restart",
  {
    brief: message`Restart the local agent in place, or restart a group.`,
    description:
      `Without GROUP, the agent restarts with the currently installed version of bascule, and
      its groups keep running. With GROUP, the group's resources stop and start on the same node. Run
      that form on the group's active node.`,
  },
  object({
    group: optional(argument(groupName, {
      description:
        message`The group to restart. Its volumes are not restarted. Default: restart the agent.`,
    })),
    resource: optional(argument(string({ metavar: "RESOURCE" }), {
      description: message`Restart only this resource and the resources listed after it.`,
    })),
    disconnect: option("--disconnect", {
      description:
        message`Restart the agent even if NBD clients are connected. The clients are disconnected and must reconnect.`,
    }),
  }),
  runRestart,
);
