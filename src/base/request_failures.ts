/** The reasons for a failed request that say nothing about which end is at fault. */

/** The failures in which no packet came back from the endpoint, by error code. */
export const UNANSWERED = {
  ETIMEDOUT: "the address does not answer",
  EHOSTUNREACH: "the address is unreachable",
  ENETUNREACH: "there is no route",
  other: "the request could not be made",
} as const;

/** The milliseconds for which an endpoint may take to respond. */
export const RESPONSE_TIMEOUT = 5000;

/** The failure of a connection that was accepted. The cause is a hang, or a cut during the request. */
export function lateAfter(milliseconds: number): string {
  return `no response arrived within ${milliseconds / 1000} s`;
}

/** That failure for an endpoint. */
export const LATE: string = lateAfter(RESPONSE_TIMEOUT);
