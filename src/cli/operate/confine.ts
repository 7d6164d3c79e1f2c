/** The command `bascule confine`. */
import { object } from "@optique/core/constructs";
import { message } from "@optique/core/message";
import { option } from "@optique/core/primitives";
import { runConfine } from "../../admin/witness_account/confine.ts";
import { defineCommand } from "../base/command.ts";

export const confineCommand = defineCommand(
  "confine",
  message`Restart the witnesses of this machine without privileges, or as root if they need it.`,
  object({
    undo: option("--undo", { description: message`Run all witnesses as root again.` }),
    quiet: option("--quiet", { description: message`Report only changes and failures.` }),
  }),
  runConfine,
);
