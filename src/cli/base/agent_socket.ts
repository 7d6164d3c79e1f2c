/** Talks to the agent in a known runtime directory. `ask_agent.ts` finds that directory. */
import { AgentRefused, AgentUnreachable, request, SOCKET } from "../../api/client.ts";
import { CommandError, EXIT } from "../../base/exit.ts";

/** Whether the agent's socket exists in a runtime directory. */
export function hasSocket(directory: string): boolean {
  try {
    return Deno.statSync(`${directory}/${SOCKET}`).isSocket === true;
  } catch {
    return false;
  }
}

/**
 * Sends a request to the agent, and returns the parsed JSON response.
 *
 * @throws {CommandError} if the agent is unreachable or refuses the request
 */
export async function askAgent(
  runtimeDir: string,
  method: "GET" | "POST",
  path: string,
  body?: unknown,
): Promise<unknown> {
  try {
    return await request(runtimeDir, method, path, body);
  } catch (error) {
    if (error instanceof AgentUnreachable || error instanceof AgentRefused) {
      throw new CommandError(error.message, EXIT.failed, { cause: error });
    }
    throw error;
  }
}
