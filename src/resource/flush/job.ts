/** The entry point of the flusher's process. */
import { sendLine } from "../process/job_channel.ts";
import { forEachLine } from "../process/output/lines.ts";
import { FlushLoop } from "./flush_loop.ts";
import type { FlushOrder } from "./messages.ts";

/** The name in the lists of ps(1) and fuser(1). */
const PROCESS_NAME = "bascule-flush";

/**
 * Follows the agent's orders until the agent has none, dies or restarts in place.
 *
 * The process exits only after its last flush. The kernel would close none of its descriptors while one
 * thread waits for a hung disk, so an earlier exit could leave a healthy mount busy.
 */
export async function serveFlushes(): Promise<never> {
  // A security policy may forbid this, and the flushes do not depend on it.
  await Deno.writeTextFile("/proc/self/comm", PROCESS_NAME).catch(() => {});
  const loops = new Map<number, FlushLoop>();
  const ending = new Set<Promise<void>>();
  const keepOnly = (orders: readonly FlushOrder[]) => {
    for (const [id, loop] of loops) {
      if (orders.some((order) => order.id === id)) continue;
      loops.delete(id);
      const ended: Promise<void> = loop.end().finally(() => ending.delete(ended));
      ending.add(ended);
    }
  };
  let isOpen = true;
  const follow = (line: string) => {
    if (!isOpen) return;
    const orders: FlushOrder[] = JSON.parse(line);
    keepOnly(orders);
    for (const order of orders) if (!loops.has(order.id)) loops.set(order.id, new FlushLoop(order));
    sendLine(Array.from(loops.values(), (loop) => loop.takeReport()));
  };
  const terminated = new Promise<void>((resolve) => Deno.addSignalListener("SIGTERM", resolve));
  await Promise.race([forEachLine(Deno.stdin.readable, follow, Infinity), terminated]);
  isOpen = false;
  keepOnly([]);
  await Promise.all(ending);
  Deno.exit(0);
}
