/** Sends a command that the agent refuses if it would cause an outage. */
import { AgentRefused } from "./client.ts";
import type { AgentCommand } from "./commands.ts";
import { awaitCommand } from "./long_command.ts";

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
    const answer = await awaitCommand(runtime, { ...command, ...(force && { force }) });
    return (answer as { readonly warnings?: readonly string[] }).warnings ?? [];
  } catch (error) {
    const { cause } = error as Error;
    if (!force || !(cause instanceof AgentRefused) || cause.status !== 400) throw error;
    return await askForced(runtime, command, false);
  }
}
