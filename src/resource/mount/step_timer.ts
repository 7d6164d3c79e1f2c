/** Logs the duration of each step of a forced stop, which shows afterwards where the time went. */
import { runningMs } from "../../os/process/running_time.ts";
import type { ResourceContext } from "../kind.ts";

/** Awaits one step. A string result is logged as its error. */
export type StepTimer = <T>(step: string, work: Promise<T>) => Promise<T>;

/** The timer for the resource `id`. */
export function stepTimer(id: string, context: Pick<ResourceContext, "log">): StepTimer {
  return async (step, work) => {
    const began = runningMs();
    const result = await work;
    const seconds = ((runningMs() - began) / 1000).toFixed(1);
    const why = typeof result === "string" ? ` and failed: ${result}` : "";
    context.log("info", `${id}: ${step} took ${seconds} s${why}`);
    return result;
  };
}
