/**
 * Connects the process of a job with the agent that has started it (`job.ts`). The order is one line of
 * JSON on standard input, and each message is one line of JSON on standard output.
 *
 * @module
 */
import { setPriority } from "node:os";
import { namesIn } from "../../os/best_effort.ts";

const NICENESS = 10;

/** One line of a job's output. */
export type JobMessage<Result, Progress> = { readonly progress: Progress } | {
  readonly result: Result;
};

/** The order of a job, and its way back to the agent. */
export interface JobChannel<Order, Result, Progress = never> {
  readonly order: Order;
  /** Resolves when the agent has died or has been restarted. */
  readonly closed: Promise<void>;
  readonly report: (progress: Progress) => void;
  /** Sends the result, and exits. */
  readonly finish: (result: Result) => never;
}

/** Reads the order. The process exits if the agent has ended before it has sent one. */
export async function openChannel<Order, Result, Progress = never>(): Promise<
  JobChannel<Order, Result, Progress>
> {
  const input = Deno.stdin.readable.getReader();
  const decoder = new TextDecoder();
  let line = "";
  while (!line.endsWith("\n")) {
    line += decoder.decode((await input.read()).value ?? Deno.exit(1), { stream: true });
  }
  const send: (message: JobMessage<Result, Progress>) => void = sendLine;
  return {
    order: JSON.parse(line),
    closed: input.read().then(() => {}, () => {}),
    report: (progress) => send({ progress }),
    finish(result) {
      send({ result });
      Deno.exit(0);
    },
  };
}

/** Writes a line of JSON to standard output, after `mark`. */
export function sendLine(message: object, mark = ""): void {
  const bytes = new TextEncoder().encode(`${mark}${JSON.stringify(message)}\n`);
  try {
    for (let at = 0; at < bytes.length;) at += Deno.stdout.writeSync(bytes.subarray(at));
  } catch {
    // The reader has died, and this process must still clean up.
  }
}

/** Lets the services have the processors first. On Linux, each thread has its own niceness. */
export function lowerPriority(): void {
  for (const thread of namesIn("/proc/self/task")) {
    try {
      setPriority(Number(thread), NICENESS);
    } catch {
      // The thread has exited, or the agent already has a lower priority.
    }
  }
}
