/** Runs a program for a command. The agent uses `src/resource/process/child.ts` instead. */
import { spawnOrdinary } from "./scheduling.ts";
import { withTimeout } from "./timers.ts";

/** How a program has ended. */
export interface ProgramResult {
  readonly outcome: "succeeded" | "failed" | "missing" | "timed-out";
  readonly stdout: string;
  readonly stderr: string;
}

/** Runs a program without input, and collects its output. After the timeout, it receives SIGTERM. */
export function runToEnd(
  [program = "", ...args]: readonly string[],
  timeoutMs: number,
  env: Record<string, string> = {},
): Promise<ProgramResult> {
  return withTimeout<ProgramResult>(timeoutMs, async (signal) => {
    const streams = { stdin: "null", stdout: "piped", stderr: "piped" } as const;
    try {
      const child = spawnOrdinary(program, { args, env, signal, ...streams });
      const { success, stdout, stderr } = await child.output();
      return {
        outcome: signal.aborted ? "timed-out" : success ? "succeeded" : "failed",
        stdout: new TextDecoder().decode(stdout),
        stderr: new TextDecoder().decode(stderr),
      };
    } catch (error) {
      if (!(error instanceof Deno.errors.NotFound)) throw error;
      return { outcome: "missing", stdout: "", stderr: "" };
    }
  });
}
