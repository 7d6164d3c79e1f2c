/** Describes the evidence about a group for `status`, the dashboard and `apply`. */
import { listed, minuteText } from "../../base/format.ts";
import type { Readiness } from "../health_types.ts";
import type { StatusDocument } from "../types.ts";
import { drillBlockers } from "./drill_checks.ts";

/** Returns one line for the untested nodes, and one for each node from which the group has served. */
export function evidenceLines(document: StatusDocument, readiness: Readiness): string[] {
  const { group, untested, served = [] } = readiness;
  const advice = canDrill(document, readiness) ? `. To test it, run "bascule drill ${group}"` : "";
  return [
    ...(untested ? [`${group} is untested on ${listed(untested)}${advice}`] : []),
    ...served.map(({ node, at, onlyStarted }) =>
      onlyStarted
        ? `${group} last ran on ${node} at ${minuteText(at)}. Only its start was tested, ` +
          "because it has no endpoint"
        : `${group} last served from ${node} at ${minuteText(at)}`
    ),
  ];
}

/** This is not part of the forecast, because it is too costly for every evaluation of the health. */
function canDrill(document: StatusDocument, { group: name, untested = [] }: Readiness): boolean {
  const group = document.groups.find((each) => each.name === name);
  // A drill proves nothing about a node that has sent no record.
  if (!group?.evidence?.some(({ node }) => untested.includes(node))) return false;
  return drillBlockers(document, group).length === 0;
}
