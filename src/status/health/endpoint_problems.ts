/** The problems that only requests from outside reveal: a group runs, but serves no clients. */
import { listed } from "../../base/format.ts";
import { urlsOf } from "../endpoints/wording.ts";
import type { Problem } from "../health_types.ts";
import { manual, problem, remedy, run } from "./problem.ts";
import { reachesNothing, type Survey } from "./survey.ts";

/** Returns the problems of the endpoints whose groups none of the `others` already reports as down. */
export function endpointProblems(survey: Survey, others: readonly Problem[]): Problem[] {
  return survey.document.groups.flatMap((group) => {
    const { name, owner, endpoint } = group;
    if (endpoint === undefined || owner === null || !survey.isServing(group)) return [];
    if (others.some(({ stops }) => stops?.includes(name))) return [];
    const { state, blind, failure, more = [] } = endpoint;
    const url = urlsOf(endpoint);
    const ports = [endpoint, ...more].map(({ address, port }) => `port ${port} of ${address}`);
    // The failed requests of a node that is cut off prove nothing about the service.
    const observers = endpoint.observers.filter((node) =>
      state !== "down" || node === owner || !reachesNothing(survey, node, group)
    );
    const path = (nodes: readonly string[]) =>
      manual(
        owner,
        `Check that the service listens on ${listed(ports)}, and that ` +
          `the network and the firewall let ${listed(nodes)} reach it`,
      );
    if (state === "down" && observers.length > 0) {
      return [problem("endpoint-down", "group", name, {
        summary: `Group ${name} is running on ${owner}, but requests to ${url} from ` +
          `${listed(observers)} fail`,
        details: [failure],
        consequence: `Clients of ${name} are not served. The cluster does not restart or move a ` +
          "group because of its endpoint, but only because of the health checks of its resources",
        stops: [name],
        planned: survey.document.maintenance === true,
        remedies: [
          remedy("Find the cause", manual(owner, `Read "bascule logs ${name}"`), path(observers)),
          remedy(
            "If the service hangs, restart the group",
            run(owner, "Restart the group", `bascule restart ${name}`),
          ),
        ],
      })];
    }
    if (observers.some((node) => node !== owner) || survey.online.length === 1) return [];
    return [problem("endpoint-unverified", "group", name, {
      summary: `No other node has confirmed that ${owner} serves ${url}`,
      consequence: `Clients of ${name} may not be served`,
      remedies: blind.length === 0 ? [] : [remedy("Let another node reach it", path(blind))],
    })];
  });
}
