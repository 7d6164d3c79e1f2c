/** Waits for a `move` or `standby` whose live migrations outlast one request to the agent. */
import type { Terminal } from "../base/terminal.ts";
import type { OperatorCommand } from "../protocol/operator_command.ts";
import { AgentRefused, askAgent, askStatus } from "./client.ts";

/** Whether the agent has answered that a command is still in progress. */
export function isStillRunning({ cause }: Error): boolean {
  return cause instanceof AgentRefused && cause.status === 504;
}

/** Sends the command, and repeats it for as long as one of its groups is migrating. */
export async function awaitMove(
  runtime: string,
  command: Extract<OperatorCommand, { type: "move" | "standby" }>,
  terminal: Pick<Terminal, "printLine">,
): Promise<void> {
  try {
    await askAgent(runtime, "POST", "/v1/command", command);
  } catch (error) {
    if (!isStillRunning(error as Error)) throw error;
    const { groups } = await askStatus(runtime);
    const migrating = groups.filter(({ name, owner, why }) =>
      why?.rule === "migrating" &&
      (command.type === "move" ? name === command.group : owner === command.node)
    );
    const [group] = migrating;
    if (group === undefined) throw error;
    const to = String(group.why!.known.to);
    terminal.printLine(
      `Waiting for the migration of ${migrating.map(({ name }) => name).join(", ")}`,
    );
    await awaitMove(runtime, command.type === "move" ? { to, ...command } : command, terminal);
  }
}
