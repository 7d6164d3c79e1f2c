/** Describes the outages of groups, for `bascule explain` and the dashboard. */
import { formatDowntime } from "../../base/format.ts";
import type { GroupOutage } from "./group_outages.ts";

/** How long the outage is known to have lasted, or null if its end is unknown. */
export function downMsOf({ at, end, state }: GroupOutage, now: number): number | null {
  return end !== null ? end - at : state === "ongoing" ? Math.max(0, now - at) : null;
}

/** One sentence with the duration, without a full stop. `self` is the answering node. */
export function outageTitle(outage: GroupOutage, self: string, now: number): string {
  const { group, state, after } = outage;
  if (state === "unknown") return `${self} cannot tell whether group ${group} is serving`;
  const ms = downMsOf(outage, now);
  const isUnknown = ms === null || after !== undefined;
  const span = isUnknown ? "an unknown time" : formatDowntime(ms);
  return `Group ${group} ${state === "over" ? "was" : "has been"} down for ${span}`;
}

/** The cause, followed by everything that limits or adds to the duration. Each is a sentence. */
export function outageFacts(outage: GroupOutage, timeText: (at: number) => string): string[] {
  const { at, after, end, endpointDownMs, incomplete } = outage;
  const facts = [causeText(outage)];
  if (after !== undefined) {
    const earliest = after > 0 ? ` It was last known to serve at ${timeText(after)}.` : "";
    facts.push(`It is unknown when the group stopped before ${timeText(at)}.${earliest}`);
    if (end !== null) facts.push(`It was running again at ${timeText(end)}.`);
  }
  if (endpointDownMs !== undefined) {
    facts.push(`Requests to its endpoint failed for ${formatDowntime(endpointDownMs)}.`);
  }
  if (incomplete) facts.push("Events of that time are missing, so it may have served in between.");
  return facts;
}

function causeText({ state, move, from, to, cause }: GroupOutage): string {
  if (state === "unknown") {
    return from === null ? "Its active node is unknown." : `It last ran on ${from}.`;
  }
  if (move !== undefined) {
    const kind = move === "failover" ? "Failover" : "Switchover";
    return `${kind} from ${from} to ${to}${cause === null ? "" : `, because ${cause}`}.`;
  }
  return cause === null ? "No event shows the cause." : `It stopped serving because ${cause}.`;
}
