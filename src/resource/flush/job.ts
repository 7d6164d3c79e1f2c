/** The entry point of the flusher's process. */
import { sendLine } from "../process/job_channel.ts";
import { forEachLine } from "../process/output/lines.ts";
import { FlushLoop } from "./flush_loop.ts";
import type { FlushOrder } from "./messages.ts";

/** The name in the lists of ps(1) and fuser(1). */
const PROCESS_NAME = "bascule-flush";

/** Follows the agent's orders, and exits when the agent dies or restarts in place. */
export async function serveFlushes(): Promise<never> {
  Deno.writeTextFileSync("/proc/self/comm", PROCESS_NAME);
  let loops = new Map<number, FlushLoop>();
  await forEachLine(Deno.stdin.readable, (line) => {
    const orders: FlushOrder[] = JSON.parse(line);
    const former = loops;
    loops = new Map(orders.map((each) => [each.id, former.get(each.id) ?? new FlushLoop(each)]));
    for (const [id, loop] of former) if (!loops.has(id)) loop.end();
    sendLine(Array.from(loops.values(), (loop) => loop.takeReport()));
  }, Infinity);
  Deno.exit(0);
}
