/** Obtains the phases of a move that a drill has just made. */
import { heldLog } from "../../api/merged_events.ts";
import { waitFor } from "../../api/wait.ts";
import { formatSeconds } from "../../base/format.ts";
import { lastOutage } from "../../status/phases/outages.ts";
import type { Outage } from "../../status/phases/types.ts";

/** How long to wait for the measurements of the other nodes, which follow a heartbeat. */
const TIMEOUT_MS = 5000;
const POLL_INTERVAL_MS = 100;
/** A smaller difference between the probe and the phases can be caused by the probe's own retries. */
const UNEXPLAINED_MS = 500;

/**
 * Returns the outage that ended in the given epoch or later, or null if no node reports one.
 *
 * @param isInterrupted ends the wait for missing measurements
 */
export async function awaitOutage(
  directory: string,
  { group, epoch }: Pick<Outage, "group" | "epoch">,
  isInterrupted: () => boolean,
): Promise<Outage | null> {
  return await waitFor(POLL_INTERVAL_MS, async (waited) => {
    const events = (await heldLog(directory))?.events ?? null;
    if (events === null) return null;
    const last = lastOutage(events, group);
    const outage = last !== null && last.epoch >= epoch ? last : null;
    if (outage?.unreported.length === 0) return outage;
    return isInterrupted() || waited > TIMEOUT_MS ? outage : undefined;
  });
}

/** The length of an outage in milliseconds, without the phases in which the group may have served. */
export function certainDowntime({ phases, totalMs }: Outage): number {
  const lastAddress = phases.findLastIndex(({ subject }) => subject?.startsWith("ip:"));
  return phases.slice(lastAddress + 1).reduce(
    (rest, { kind, ms }) => kind === "settle" ? rest - ms : rest,
    totalMs,
  );
}

/** Explains a client downtime that is much longer than the phases, or returns null. */
export function unexplainedDowntime(outage: Outage, clientDowntimeMs: number): string | null {
  const rest = clientDowntimeMs - outage.totalMs;
  if (rest < UNEXPLAINED_MS) return null;
  const unchecked = outage.phases.filter(({ kind }) => kind === "settle")
    .map(({ subject }) => subject);
  const cause = unchecked.length > 0
    ? `Set a "health" command for ${
      unchecked.join(" and ")
    }, so that the start waits until the service responds`
    : "Check whether a service needs time after its start, and whether the network follows the " +
      "announcements of the virtual IP address";
  return `Clients waited ${formatSeconds(rest, 2)} longer than these phases. ${cause}.`;
}
