/** Sends a command that the agent refuses if it would cause an outage. */
import { AgentRefused, askAgent } from "./client.ts";
import type { AgentCommand } from "./commands.ts";

/**
 * Resolves to the agent's warnings. With `force`, the outage is accepted. Agents up to version 0.4.0
 * reject that key, and need none.
 */
export async function askForced(
  runtime: string,
  command: AgentCommand,
  force: boolean,
): Promise<readonly string[]> {
  try {
    const answer = await askAgent(
      runtime,
      "POST",
      "/v1/command",
      force ? { ...command, force } : command,
    );
    return (answer as { readonly warnings?: readonly string[] }).warnings ?? [];
  } catch (error) {
    const { cause } = error as Error;
    if (!force || !(cause instanceof AgentRefused) || cause.status !== 400) throw error;
    return await askForced(runtime, command, false);
  }
}
