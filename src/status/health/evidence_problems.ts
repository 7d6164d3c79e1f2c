/** What the nodes have shown by running a group, as problems and in the forecast. It never rules out a failover. */
import { listed } from "../../base/format.ts";
import { shellLine } from "../../base/quote.ts";
import { endpointsOf } from "../../config/endpoint_types.ts";
import type { EndpointMismatch } from "../../protocol/service_record.ts";
import type { Problem, Readiness } from "../health_types.ts";
import type { GroupStatus } from "../types.ts";
import { confirmed, manual, problem, remedy } from "./problem.ts";
import type { Survey } from "./survey.ts";

/** Returns the mismatches of the reachable nodes. */
export function evidenceProblems(survey: Survey): Problem[] {
  return survey.document.groups.flatMap((group) =>
    (group.evidence ?? []).flatMap(({ node, mismatch }) => {
      if (mismatch === undefined || !survey.isOnline(node)) return [];
      // The problem endpoint-down already reports this.
      if (node === group.owner && group.endpoint?.state === "down") return [];
      return [mismatchProblem(group, node, mismatch)];
    })
  );
}

/** Describes a mismatch, with the repair as the first step of its remedy. */
export function mismatchProblem(
  { name, owner, endpoint }: GroupStatus,
  node: string,
  mismatch: EndpointMismatch,
): Problem {
  const ports = endpointsOf(endpoint).map(({ address, port }) => `port ${port} of ${address}`);
  const logs = `Fix the cause that "bascule logs ${name}" shows on ${node}`;
  const repair = mismatch.unanswered
    ? `${logs}. Check that the service listens on ${listed(ports)}, and that the firewall of ` +
      `${node} lets clients reach it`
    : `${logs}, or in the service's own log. Compare its files and permissions with ${mismatch.reference}`;
  const test = confirmed(node, "Test the node again", shellLine("bascule", "drill", name));
  return problem("endpoint-differs", "group", name, {
    at: node,
    summary: `Group ${name} did not answer on ${node} as it did on ${mismatch.reference}`,
    details: mismatchLines(node, mismatch),
    consequence: node === owner
      ? `Clients of ${name} may not be served correctly`
      : `Clients of ${name} may not be served after a failover to ${node}`,
    remedies: [remedy("Repair the node", manual(node, repair), ...node === owner ? [] : [test])],
  });
}

/** Returns the lines that compare the two nodes, followed by the service's own error. */
function mismatchLines(node: string, mismatch: EndpointMismatch): string[] {
  const { found, unanswered, reference, expected, output = [] } = mismatch;
  const result = unanswered ? `the requests failed: ${found}` : `the result was ${found}`;
  return [`On ${node}, ${result}`, `On ${reference}, the result was ${expected}`, ...output];
}

/** Why a group might not work after a failover, if an earlier move has shown that. */
export function mismatchDoubt(group: GroupStatus): string | undefined {
  const targets = targetsOf(group);
  const found = group.evidence?.find(({ node, mismatch }) => mismatch && targets.includes(node));
  return found && `it did not answer on ${found.node} as it did on ${found.mismatch!.reference}`;
}

/** Returns the evidence about the nodes to which a group could fail over. */
export function failoverEvidence(
  group: GroupStatus,
): Pick<Readiness, "served" | "untested"> {
  const { evidence, endpoint } = group;
  if (evidence === undefined) return {};
  const targets = targetsOf(group);
  const served = evidence.flatMap(({ node, at, mismatch }) =>
    at === undefined || mismatch || !targets.includes(node)
      ? []
      : [{ node, at, ...(endpoint === undefined && { onlyStarted: true as const }) }]
  );
  const untested = targets.filter((node) => served.every((each) => each.node !== node));
  return {
    ...(served.length > 0 && { served }),
    ...(untested.length > 0 && { untested }),
  };
}

/** A constraint ends when the other groups fail over too. A banned node can still be the last resort. */
function targetsOf({ owner, candidates = [] }: GroupStatus): string[] {
  const others = candidates.filter(({ node }) => node !== owner);
  const able = others.filter(({ against, objection }) =>
    against === null || objection?.code === "constraint"
  );
  return (able.length > 0 ? able : others).map(({ node }) => node);
}
