/** Watches whether a service works while it starts, and while it stops after a hang. */
import { isRunning, type ProcessIdentity } from "../../os/process/process.ts";
import { runningMs } from "../../os/process/running_time.ts";
import { pause } from "../../os/process/timers.ts";
import type { Attempt } from "../health/start_time.ts";
import { familyOf, WorkMeter } from "../health/work.ts";
import { IDLE_STOP_TIME } from "./hang.ts";
import type { ServiceProbe } from "./service_probe.ts";

/**
 * The milliseconds between two readings. Most starts end before the first one, and cost no survey. A
 * stop is read more often, because a wait for the disk is seen only while it lasts.
 */
const INTERVAL = { start: 2000, stop: 500 } as const;
/** The least number of readings within the timeout of a start. */
const START_READINGS = 8;

type Probe = Pick<ServiceProbe, "read">;

/** Performs a start, and describes it as an attempt. */
export async function watchStart<T extends { readonly failure?: string }>(
  probe: Probe,
  timeout: number,
  signal: AbortSignal,
  start: () => Promise<T>,
): Promise<{ readonly result: T; readonly attempt: Attempt }> {
  const began = runningMs();
  const meter = new WorkMeter(began);
  const done = new AbortController();
  // An aborted start may take seconds to end, in which its processes are already dead.
  const over = AbortSignal.any([signal, done.signal]);
  let endedAt = Infinity;
  over.onabort = () => endedAt = runningMs();
  void (async () => {
    while (!over.aborted) {
      await pause(Math.min(INTERVAL.start, timeout / START_READINGS), over);
      const reading = over.aborted ? null : await probe.read();
      if (!over.aborted) meter.observe(runningMs(), reading?.efforts ?? null);
    }
  })();
  const result = await start().finally(() => done.abort("the start has ended"));
  endedAt = Math.min(endedAt, runningMs());
  const hasSucceeded = result.failure === undefined && !signal.aborted;
  // An abort that comes so early is no timeout, but the stop of the group.
  const isInterrupted = signal.aborted && endedAt - began < timeout / 2;
  const needsMore = !isInterrupted && meter.isStillWorking(endedAt);
  const end = hasSucceeded ? "succeeded" : needsMore ? "working" : "idle";
  return { result, attempt: { duration: endedAt - began, end } };
}

/** The stop of a service that has been found hung. */
export interface HungStop {
  readonly probe: Probe;
  /** Whether the lease has expired, so that the guard keeps the service from working. */
  isFrozen(): boolean;
  /** A service with asynchronous I/O waits for its disk without the state D. Never rejects. */
  isStorageStalled(): Promise<boolean>;
  /** Called at most once, with the remaining processes of the service. */
  idle(processes: readonly ProcessIdentity[]): void;
}

/**
 * Reports when the service has done no work for {@linkcode IDLE_STOP_TIME}, until the result is disposed
 * of. This must resolve before the stop begins, so that the stop's own commands are not taken for the
 * service.
 */
export async function watchHungStop(stop: HungStop, signal: AbortSignal): Promise<Disposable> {
  const first = await stop.probe.read();
  const done = new AbortController();
  const over = AbortSignal.any([signal, done.signal]);
  const watch = async () => {
    const meter = new WorkMeter(runningMs());
    meter.observe(runningMs(), first!.efforts);
    let service = first!.processes;
    while (true) {
      await pause(INTERVAL.stop, over);
      if (over.aborted) return;
      const reading = stop.isFrozen() ? null : await stop.probe.read();
      const family = reading && familyOf(service.map(({ pid }) => pid), reading.efforts);
      if (family) service = reading.processes.filter(({ pid }) => family.has(pid));
      // Once the service has exited, no helper can be waiting for it.
      const isHelper = (pid: number) => service.length > 0 && !family?.has(pid);
      meter.observe(runningMs(), reading?.efforts ?? null, isHelper);
      if (over.aborted || meter.idleTime(runningMs()) < IDLE_STOP_TIME) continue;
      if (!await stop.isStorageStalled()) break;
      meter.observe(runningMs(), null);
    }
    if (!over.aborted) stop.idle(service.filter(isRunning));
  };
  // Without a first reading, the service cannot be told from its stop, and gets its whole timeout.
  if (first !== null) void watch();
  return { [Symbol.dispose]: () => done.abort("the stop has ended") };
}
