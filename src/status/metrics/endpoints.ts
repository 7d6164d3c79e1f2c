/** The metrics of the groups that have an endpoint. */
import type { EndpointStatus } from "../endpoints/types.ts";
import { gauge, type Metrics, type Scope, seconds } from "./metric.ts";

const ENDPOINTS: Scope<EndpointStatus> = {
  labels: ["group"],
  items: ({ groups }) =>
    groups.flatMap(({ name, endpoint }) => endpoint ? [[[name], endpoint]] : []),
};

/** The state and the availability of endpoints. */
export const ENDPOINT_METRICS: Metrics = {
  endpoint_up: gauge(
    ENDPOINTS,
    "1 if the group's endpoint is served, otherwise 0.",
    ({ state }) => state === "unknown" ? undefined : state === "up",
  ),
  endpoint_availability_ratio: gauge(
    ENDPOINTS,
    "Share of the measured time of the last 30 days in which the endpoint was served.",
    ({ availability }) => availability ?? undefined,
  ),
  endpoint_measured_seconds: gauge(
    ENDPOINTS,
    "Time of the last 30 days in which the endpoint was requested.",
    ({ measuredMs }) => seconds(measuredMs),
  ),
  endpoint_downtime_seconds: gauge(
    ENDPOINTS,
    "Time of the last 30 days in which the endpoint was not served.",
    ({ downMs }) => seconds(downMs),
  ),
  endpoint_last_outage_seconds: gauge(
    ENDPOINTS,
    "Length of the endpoint's latest outage.",
    ({ outages }) => seconds(outages[0]?.downMs),
  ),
};
