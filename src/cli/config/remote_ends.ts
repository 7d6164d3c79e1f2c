/** The commands that other nodes start over ssh. They are hidden in the help. */
import { command, constant } from "@optique/core/primitives";
import { runSession } from "../../admin/apply/host/session.ts";
import { runReceive } from "../../admin/remote/receive.ts";
import type { Terminal } from "../../base/terminal.ts";
import type { Command } from "../base/command.ts";
import { TERMINAL } from "../base/terminal.ts";

export const configReceiveCommand: Command = hiddenCommand("receive", runReceive);
export const configSessionCommand: Command = hiddenCommand("session", runSession);

function hiddenCommand(name: string, run: (terminal: Terminal) => Promise<number>): Command {
  return command(name, constant({ action: () => run(TERMINAL) }), { hidden: true });
}
