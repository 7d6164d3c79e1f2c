/** Stops the agent's own OpenRC service, whose supervisor restarts an agent that merely exits. */
import { readTextOrEmpty } from "../os/best_effort.ts";
import { spawnOrdinary } from "../os/process/scheduling.ts";
import { pause } from "../os/process/timers.ts";
import { AgentError } from "./agent_error.ts";

const TIMEOUT_MS = 30_000;

/** The service whose main process this is, if OpenRC supervises it. */
export function ownOpenRcService(): string | undefined {
  const isSupervised = readTextOrEmpty(`/proc/${Deno.ppid}/comm`).startsWith("supervise-daemo");
  return isSupervised ? Deno.env.get("RC_SVCNAME") : undefined;
}

/**
 * Requests the stop, and waits for the supervisor's signal. The command itself ends only after the
 * agent has exited.
 *
 * @throws {AgentError} if the signal does not arrive
 */
export async function stopOpenRcService(service: string, node: string): Promise<void> {
  const stopped = new AbortController();
  const onSignal = () => stopped.abort();
  Deno.addSignalListener("SIGTERM", onSignal);
  try {
    // With the service's variables, OpenRC would take this for a call from within the service.
    const env = { PATH: Deno.env.get("PATH") ?? "" };
    const options = { args: [service, "stop"], clearEnv: true, env, detached: true };
    spawnOrdinary("rc-service", options).unref();
    await pause(TIMEOUT_MS, stopped.signal);
  } finally {
    Deno.removeSignalListener("SIGTERM", onSignal);
  }
  if (stopped.signal.aborted) return;
  throw new AgentError(
    `the agent on ${node} has stopped, but OpenRC will restart it. Run ` +
      `"rc-service ${service} stop" on ${node}`,
  );
}
