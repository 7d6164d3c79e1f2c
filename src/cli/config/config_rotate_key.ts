/** The command `bascule config rotate-key`. */
import { object } from "@optique/core/constructs";
import { message } from "@optique/core/message";
import { runRotateKey } from "../../admin/key_rotation.ts";
import { defineCommand } from "../base/command.ts";
import { sshOptions } from "../base/options.ts";

export const configRotateKeyCommand = defineCommand(
  "rotate-key",
  message`Replace the cluster key on all nodes over ssh, without downtime or a restart.`,
  object({ ...sshOptions }),
  runRotateKey,
);
