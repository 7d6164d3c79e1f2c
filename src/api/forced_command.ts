/** Sends a command that the agent refuses if it would cause an outage. */
import type { AgentCommand } from "./commands.ts";
import { awaitCommand } from "./long_command.ts";

/** Resolves to the agent's warnings. With `force`, the outage is accepted. */
export async function askForced(
  runtime: string,
  command: AgentCommand,
  force: boolean,
): Promise<readonly string[]> {
  const answer = await awaitCommand(runtime, { ...command, ...(force && { force }) });
  return (answer as { readonly warnings?: readonly string[] }).warnings ?? [];
}
