/** Talks to the agent in a known runtime directory. `ask_agent.ts` finds that directory. */
import { AgentRefused, AgentUnreachable, request, SOCKET } from "../../api/client.ts";
import { CommandError, EXIT } from "./exit.ts";

/** Whether an agent has its socket in a runtime directory. */
export function hasSocket(directory: string): boolean {
  try {
    return Deno.statSync(`${directory}/${SOCKET}`).isSocket === true;
  } catch {
    return false;
  }
}

/**
 * Asks the agent and gives the JSON of its answer.
 *
 * @throws {CommandError} when none answers, or it refuses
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
