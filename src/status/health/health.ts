/**
 * The model of health: a pure function from the status document to a verdict, a list of problems
 * and a failover forecast. The command line, the dashboard, the notifications and the metrics all
 * report this result and judge nothing themselves.
 *
 * @module
 */
import type { GroupStatus, StatusDocument } from "../types.ts";
import { isResyncGroup } from "../../config/constraints/resync_group.ts";
import { withAcknowledgements } from "./acknowledged.ts";
import { agentProblems, unsupportedAgent } from "./agent_problems.ts";
import { hostProblems } from "./host_problems.ts";
import { CODES, hasTrait } from "../../explanations/problem_codes.ts";
import { comparisonProblems } from "./comparison_problems.ts";
import { configProblems, updateRemedies } from "./config_problems.ts";
import { evidenceProblems } from "./evidence_problems.ts";
import { fenceProblems } from "./fence_problems.ts";
import { forecastOf } from "./forecast.ts";
import { groupProblems } from "./group_problems.ts";
import { nodeProblems } from "./node_problems.ts";
import { nodesWithOldAgents } from "./old_agents.ts";
import { powerProblems } from "./power_problems.ts";
import { manual, problem, remedy } from "./problem.ts";
import { quorumProblems } from "./quorum_problems.ts";
import { recurringProblems } from "./recurring_problems.ts";
import { rehearsalProblems } from "./rehearsal_problems.ts";
import { speedProblems } from "./speed_problems.ts";
import { memoryProblems, shortHostOf } from "./memory_problems.ts";
import { Survey } from "./survey.ts";
import type { ClusterHealth, Problem, Readiness, Verdict } from "../health_types.ts";
import { volumeProblems } from "./volume_problems.ts";
import { connectionProblems } from "./connection_problems.ts";
import { networkProblems } from "./network_problems.ts";
import { endpointProblems } from "./endpoint_problems.ts";

export { headline, isAlarm, problemText } from "./problem.ts";
import { pathProblems } from "./path_problems.ts";
import { missingRole } from "./check_problems.ts";

const SEVERITIES = ["critical", "warning", "info"];
const ORDER = Object.keys(CODES);

/** Computes the health from the rest of the document. Every `since` is null. */
export function healthOf(document: StatusDocument): ClusterHealth {
  const survey = new Survey(document);
  const membership = quorumProblems(survey);
  const explained = membership.flatMap(({ stops = [] }) => stops);
  const found = [
    ...membership,
    ...nodeProblems(survey),
    ...networkProblems(survey),
    ...connectionProblems(survey),
    ...pathProblems(survey),
    ...speedProblems(survey),
    ...fenceProblems(survey),
    ...powerProblems(survey),
    ...hostProblems(survey),
    ...agentProblems(survey),
    ...recurringProblems(survey),
    ...rehearsalProblems(survey),
    ...evidenceProblems(survey),
    ...memoryProblems(survey),
    ...configProblems(survey),
    ...comparisonProblems(document),
    ...document.groups.flatMap((group) =>
      groupProblems(survey, group, explained.includes(group.name))
    ),
    ...document.volumes.flatMap((volume) => volumeProblems(survey, volume)),
  ].map((each) => withoutTemporaryGroups(document, each));
  found.push(...endpointProblems(survey, found));
  const failover = forecastOf(survey);
  // An acknowledged warning must not hide that a failover is impossible.
  const marked = withAcknowledgements(found, document.acknowledgements);
  if (verdictOf(marked) === "OK") {
    const all = document.groups.flatMap((group, at) => blocked(survey, group, failover[at]!));
    // Planned work raises no alert, so its acknowledgement must not raise one either.
    const planned = marked.some((each) => each.acknowledged && each.planned);
    found.push(
      ...all.map((each) => planned && each.severity !== "info" ? { ...each, planned } : each),
    );
  }
  const isOpening = survey.online.some(({ opening }) => opening);
  const problems = found.map((each): Problem =>
    isOpening && hasTrait(each.code, "opening") ? { ...each, planned: true } : each
  );
  return { ...judged(withAcknowledgements(problems, document.acknowledgements)), failover };
}

/** Returns the verdict for a list of problems, and the list with the most severe problem first. */
export function judged(found: readonly Problem[]): Pick<ClusterHealth, "verdict" | "problems"> {
  const problems = found.toSorted((a, b) =>
    SEVERITIES.indexOf(a.severity) - SEVERITIES.indexOf(b.severity) ||
    ORDER.indexOf(a.code) - ORDER.indexOf(b.code)
  );
  return { verdict: verdictOf(problems), problems };
}

/** Returns the health in the document, or computes it if the document has none. */
export function reportedHealth(document: StatusDocument): ClusterHealth {
  return document.health ?? healthOf(document);
}

/** Adds the unsupported agents to the health of an agent that may be too old to report them. */
export function healthWithOldAgents(document: StatusDocument): ClusterHealth {
  const health = reportedHealth(document);
  const unreported = nodesWithOldAgents(document).map(unsupportedAgent)
    .filter(({ id }) => health.problems.every((each) => each.id !== id));
  return { ...health, ...judged([...health.problems, ...unreported]) };
}

/** The group in which `bascule apply` synchronizes a volume has no clients, so its loss is no outage. */
function withoutTemporaryGroups(document: StatusDocument, found: Problem): Problem {
  if (!document.intermediate || found.stops === undefined) return found;
  const { stops: all, ...rest } = found;
  const stops = all.filter((name) =>
    !document.groups.some((group) => group.name === name && isResyncGroup(document, group))
  );
  if (stops.length > 0) return { ...rest, stops };
  if (found.subject.kind !== "group") return rest;
  const consequence =
    'This temporary group has no clients, but "bascule apply" needs it for a resync.';
  return { ...rest, severity: "warning", consequence };
}

function verdictOf(problems: readonly Problem[]): Verdict {
  if (problems.some(({ stops }) => stops !== undefined)) return "DOWN";
  return problems.some(({ severity }) => severity !== "info") ? "DEGRADED" : "OK";
}

/** Makes sure that a cluster is never reported as OK while a failover is unexpectedly impossible. */
function blocked(survey: Survey, group: GroupStatus, { ready, reason }: Readiness): Problem[] {
  const { name, owner, candidates = [] } = group;
  // A lack of memory has its own problem, which is acknowledged if the overcommitment is intended.
  if (ready || owner === null || shortHostOf(survey, group) !== undefined) return [];
  const others = candidates.filter(({ node }) => node !== owner);
  const isConfigured = others.every((each) =>
    each.objection?.code === "constraint" || missingRole(survey, group, each) === "some"
  );
  // A node that is late or shutting down either recovers or becomes a problem of its own shortly.
  const planned = survey.document.starting ||
    survey.online.some(({ name }) => !survey.isSteady(name));
  const updates = updateRemedies(survey, group.oldFile);
  return [problem(isConfigured ? "no-failover-target" : "failover-blocked", "group", name, {
    summary: `Group ${name} cannot fail over`,
    details: [reason],
    consequence: `${name} stops if ${owner} fails`,
    planned,
    remedies: isConfigured || updates.length > 0 ? updates : [remedy(
      "Find the cause",
      manual(owner, `Remove the obstacle that "bascule explain ${name}" shows`),
    )],
  })];
}
