/** A TCP client that sends nothing while the address moves, and its server on the active node. */
import { sleep, waitAtMost } from "../../../src/os/process/timers.ts";
import { monotonicMs } from "../../../src/os/clock.ts";
import { Program, WAITING } from "../../../tests/e2e/waiting.ts";
import type { NodeName, Site } from "./site.ts";

/** A client that has not noticed a completed move after this many milliseconds counts as hung. */
export const PATIENCE_MS = 10_000;

let port = 7800;

/** Runs `move`, and also returns when the connection ended on CLOCK_MONOTONIC, or null. */
export async function withWaitingClient<T>(
  site: Site,
  active: NodeName,
  move: () => Promise<T>,
): Promise<[result: T, noticedAt: number | null]> {
  await using _server = new Program(site.on(active, [...WAITING, "serve", `${++port}`]));
  await sleep(1000);
  await using client = new Program(
    site.on("client", [...WAITING, "connect", site.virtualAddress, `${port}`]),
  );
  await sleep(1000);
  if (!client.output.includes("served")) throw new Error("the waiting client did not connect");
  const noticed = client.ended.then(() => monotonicMs());
  return [await move(), await waitAtMost(PATIENCE_MS, noticed) ?? null];
}
