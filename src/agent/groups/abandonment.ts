/** Stops the groups of an agent whose cluster core has failed. */
import type { GroupRecord } from "../../protocol/messages.ts";
import type { GroupRunner } from "../../resource/runner/group_runner.ts";

interface Abandoned {
  readonly runner: GroupRunner;
  readonly known: GroupRecord | null;
  /** Called when the group has stopped. */
  stopped?: () => void;
}

/**
 * Removes the virtual IP addresses immediately. The other resources are stopped cleanly until
 * `deadtime` has passed and another node could start them, and then by force.
 */
export async function abandonAll(running: readonly Abandoned[], deadtime: number): Promise<void> {
  const stop = (forced: boolean) => {
    for (const { runner, known } of running) runner.stop({ epoch: known?.epoch ?? 0, forced });
  };
  const ends = running.map((managed) => new Promise<void>((end) => managed.stopped = end));
  for (const { runner } of running) runner.suspend();
  stop(false);
  // This counts real time, because another node takes over even if this one is paused.
  const timer = setTimeout(() => stop(true), deadtime);
  await Promise.all(ends);
  clearTimeout(timer);
}
