/** Sends a command that the agent refuses if it would cause an outage. */
import { AgentRefused, askAgent } from "./client.ts";
import type { AgentCommand } from "./commands.ts";

/** With `force`, the outage is accepted. Agents up to version 0.4.0 reject that key, and need none. */
export async function askForced(
  runtime: string,
  command: AgentCommand,
  force: boolean,
): Promise<void> {
  try {
    await askAgent(runtime, "POST", "/v1/command", force ? { ...command, force } : command);
  } catch (error) {
    const { cause } = error as Error;
    if (!force || !(cause instanceof AgentRefused) || cause.status !== 400) throw error;
    await askForced(runtime, command, false);
  }
}
