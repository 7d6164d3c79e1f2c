/** Describes an endpoint for `bascule status` and the dashboard. */
import { withoutQueries } from "../../base/urls.ts";
import { count, formatDowntime, formatDuration } from "../../base/format.ts";
import type { EndpointStatus } from "./types.ts";

const DAY = 86_400_000;

/** The URLs of a group's endpoints. A plus sign joins them, because they have one state. */
export function urlsOf({ url, more = [] }: EndpointStatus): string {
  return withoutQueries([url, ...more.map((each) => each.url)].join(" + "));
}

/** Returns the state, the availability and the newest `listed` outages, each as one phrase. */
export function endpointPhrases(
  endpoint: EndpointStatus,
  listed: number,
): string[] {
  const url = urlsOf(endpoint);
  const { state, observers, availability, measuredMs, downMs, outageCount } = endpoint;
  const present = state === "unknown"
    ? `endpoint ${url} has no current result`
    : `endpoint ${url} is ${state}, seen from ${observers.join(", ")}`;
  if (availability === null) return [present];
  // Rounding down keeps 100 % for a period without any outage.
  const percent = Math.floor(availability * 100_000) / 1000;
  const period = measuredMs < 2 * DAY
    ? formatDuration(measuredMs)
    : count(Math.round(measuredMs / DAY), "day");
  const lost = outageCount === 0
    ? "no outage"
    : `${count(outageCount, "outage")}, ${formatDowntime(downMs)} in total`;
  return [
    present,
    `availability ${percent} % in the ${period} measured (${lost})`,
    ...endpoint.outages.slice(0, listed).map(({ at, downMs, ongoing }) =>
      `outage at ${at.replace(/\.\d+/, "")}: ${formatDowntime(downMs)}${ongoing ? " so far" : ""}`
    ),
  ];
}
