/** Waits for a command that stops or starts groups, which takes as long as their timeouts allow. */
import { waitAtMost } from "../os/process/timers.ts";
import { AgentRefused, askAgent, askStatus, COMMAND_TIMEOUT, UNLIMITED_COMMAND } from "./client.ts";
import type { AgentCommand } from "./commands.ts";

/** The cluster core derives the deadlines of these commands from the timeouts of the resources. */
const LONG: readonly AgentCommand["type"][] = ["move", "standby", "stop", "start"];

/** Whether the agent has answered that a command is still in progress. */
export function isStillRunning({ cause }: Error): boolean {
  return cause instanceof AgentRefused && cause.status === 504;
}

/**
 * Sends a command, and returns the agent's answer. `showProgress` is called once a minute.
 *
 * @throws {CommandError} if the command fails, or if the agent no longer answers queries
 */
export async function awaitCommand(
  runtime: string,
  command: AgentCommand,
  showProgress?: (line: string) => void,
  intervalMs = COMMAND_TIMEOUT,
): Promise<unknown> {
  if (!LONG.includes(command.type)) return await askAgent(runtime, "POST", "/v1/command", command);
  const pending = askAgent(runtime, "POST", UNLIMITED_COMMAND, command);
  for (;;) {
    const answer = await waitAtMost(intervalMs, pending);
    if (answer !== undefined) return answer;
    // A suspended agent would never answer.
    await Promise.race([askStatus(runtime), pending]);
    showProgress?.('The command is still in progress. To follow it, run "bascule status"');
  }
}
