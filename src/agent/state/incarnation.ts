/**
 * The incarnation: a durable number that increases each time the agent starts.
 *
 * @module
 */
import { statePath } from "../../base/state_entries.ts";
import { replaceFile } from "../../os/disk/durable_file.ts";
import { AgentError } from "../agent_error.ts";

/** Name of the file in the state directory. */
const FILE = "incarnation";

/**
 * Increments the incarnation durably, and returns it.
 *
 * It is never less than the wall clock in seconds. Even if the state directory is lost, the new
 * incarnation therefore exceeds the earlier ones, and peers do not drop its frames as outdated.
 *
 * @param directory the agent's state directory, which must exist
 * @param wallClockSeconds seconds since 1970, used only as a lower bound
 * @throws if the file exists but is unreadable, because a guess could reuse an incarnation
 */
export function raiseIncarnation(directory: string, wallClockSeconds: number): number {
  const path = statePath(directory, FILE);
  const next = Math.max(readIncarnation(path) + 1, Math.floor(wallClockSeconds));
  replaceFile(directory, FILE, new TextEncoder().encode(`${next}\n`)).close();
  return next;
}

function readIncarnation(path: string): number {
  let text: string;
  try {
    text = Deno.readTextFileSync(path);
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return 0;
    throw error;
  }
  const value = Number(text.trim());
  if (!Number.isSafeInteger(value) || value < 1) {
    throw new AgentError(
      `${path} is damaged: ${JSON.stringify(text.slice(0, 40))} is not a valid incarnation ` +
        "number. Remove the file and start the agent again",
    );
  }
  return value;
}
