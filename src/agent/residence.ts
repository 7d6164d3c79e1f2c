/** Keeps the agent in memory. */
import { volumesServedOn } from "../config/constraints/shared.ts";
import type { Config } from "../config/types.ts";
import { lockProgramText, protectFromOomKiller } from "../os/process/resident.ts";
import type { LogEvent } from "../protocol/messages.ts";

/** Whether a node may serve a volume through a kernel device. */
export function hasDevice(config: Config, node: string): boolean {
  return volumesServedOn(config, node).some(({ device }) => device !== undefined);
}

/**
 * A page of the program that the kernel has evicted makes the heartbeats wait for the disk. With a kernel
 * device this is essential, because memory that waits for that device is freed only while the agent runs.
 */
export function stayResident(config: Config, node: string, note: (entry: LogEvent) => void): void {
  const isDisk = hasDevice(config, node);
  const refused = isDisk || config.cluster.realtime ? lockProgramText() : null;
  if (!isDisk) return;
  const isSpared = protectFromOomKiller();
  if (refused === null && isSpared) return;
  const what = refused === null
    ? "lower its oom_score_adj"
    : `lock its program in memory (${refused})`;
  const text =
    `The agent on ${node} is not permitted to ${what}, so ${node} may lose its groups when ` +
    "memory is low. Give the agent CAP_IPC_LOCK and CAP_SYS_RESOURCE";
  note({ level: "warning", rule: "scheduling", node, text, known: {} });
}
