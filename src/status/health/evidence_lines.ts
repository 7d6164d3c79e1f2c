/** Describes the evidence about a group for `status`, the dashboard and `apply`. */
import { listed, minuteText } from "../../base/format.ts";
import { needsAnswer } from "../../base/service_protocols.ts";
import { isPrimaryGroup } from "../../config/constraints/shared.ts";
import { endpointsOf } from "../../config/endpoint_types.ts";
import type { Readiness } from "../health_types.ts";
import type { GroupStatus, StatusDocument } from "../types.ts";
import { drillBlockers } from "./drill_checks.ts";

/** The tests that need no answer of the service, each as the subject of "was tested". */
export const PARTIAL_TESTS = { start: "its start", connection: "a TCP connection" } as const;

/** What was tested in place of an answer of the service. */
export type PartialTest = keyof typeof PARTIAL_TESTS;

/** Returns undefined if the service has answered on a node on which the group has run. */
export function partialTestOf(
  { name, endpoint, evidence = [] }: GroupStatus,
  node: string,
): PartialTest | undefined {
  // The group of a shared volume has no service.
  if (isPrimaryGroup(name)) return undefined;
  if (evidence.some((each) => each.node === node && each.healthPassed)) return undefined;
  if (endpoint === undefined) return "start";
  return endpointsOf(endpoint).some(({ url }) => needsAnswer(url)) ? undefined : "connection";
}

/** Whether the group could fail over to a node on which its service has started, but never answered. */
export function hasOnlyStarted(group: GroupStatus, { served = [] }: Readiness): boolean {
  return served.some(({ node }) => partialTestOf(group, node) !== undefined);
}

/** Returns one line for the untested nodes, and one for each node from which the group has served. */
export function evidenceLines(document: StatusDocument, readiness: Readiness): string[] {
  const { group, untested, served = [] } = readiness;
  const status = document.groups.find(({ name }) => name === group);
  const advice = canDrill(document, readiness) ? `. To test it, run "bascule drill ${group}"` : "";
  return [
    ...(untested ? [`${group} is untested on ${listed(untested)}${advice}`] : []),
    ...served.map(({ node, at }) => {
      const test = status && partialTestOf(status, node);
      return test
        ? `${group} last ran on ${node} at ${minuteText(at)}. Only ${
          PARTIAL_TESTS[test]
        } was tested`
        : `${group} last served from ${node} at ${minuteText(at)}`;
    }),
  ];
}

/** This is not part of the forecast, because it is too costly for every evaluation of the health. */
function canDrill(document: StatusDocument, { group: name, untested = [] }: Readiness): boolean {
  const group = document.groups.find((each) => each.name === name);
  // A drill proves nothing about a node that has sent no record.
  if (!group?.evidence?.some(({ node }) => untested.includes(node))) return false;
  return drillBlockers(document, group).length === 0;
}
