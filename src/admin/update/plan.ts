/**
 * Decides which node a rolling update handles next, and whether it is safe to continue. The
 * decisions are pure functions of the status document.
 *
 * @module
 */
import { groupsThatNeed } from "../../status/health/command_forecast.ts";
import { meaningOf } from "../../explanations/problem_codes.ts";
import { healthWithOldAgents } from "../../status/health/health.ts";
import type { Problem } from "../../status/health_types.ts";
import type { GroupStatus, StatusDocument } from "../../status/types.ts";
import { isActiveNode } from "../../status/health/survey.ts";

/** The part that a node has in the cluster. Nodes are updated in this order. */
export const ROLES = ["witness", "passive node", "active node"] as const;

/** A node that has not been updated yet. */
export interface Remaining {
  readonly node: string;
  readonly role: (typeof ROLES)[number];
}

/** The nodes that are not `done`, in the order in which they are to be updated. */
export function remainingNodes(status: StatusDocument, done: readonly string[]): Remaining[] {
  return status.nodes.filter(({ name }) => !done.includes(name))
    .map(({ name: node, role }): Remaining => {
      const isActive = isActiveNode(status.groups, node);
      return { node, role: ROLES[role === "witness" ? 0 : isActive ? 2 : 1] };
    })
    .sort((a, b) => ROLES.indexOf(a.role) - ROLES.indexOf(b.role));
}

/**
 * The problems that forbid the next step. `excused` is the node that is being updated. It may be in
 * standby mode or down, because the other nodes are serving without it.
 */
export function obstacles(status: StatusDocument, excused: string | null): Problem[] {
  return healthWithOldAgents(status).problems.filter(
    ({ code, severity, subject, stops, acknowledged }) => {
      const { update } = meaningOf(code);
      if (update === "ignores") return false;
      if (acknowledged ? update === "acknowledgeable" : severity === "info") return false;
      return stops !== undefined || subject.kind !== "node" || subject.name !== excused;
    },
  );
}

/** A group that is down while `node` is in standby mode, because its other nodes have failed. */
export function strandedGroup(status: StatusDocument, node: string): GroupStatus | undefined {
  const { state } = status.nodes.find(({ name }) => name === node) ?? {};
  if (!status.quorum.have || state !== "standby") return undefined;
  const down = obstacles(status, node).flatMap(({ stops = [] }) => stops);
  return groupsThatNeed(status, node).find(({ name }) => down.includes(name));
}

/** Whether it is worth waiting for all of these problems without a time limit. */
export function areTransient(problems: readonly Problem[]): boolean {
  return problems.every(({ code }) => meaningOf(code).update === "waits");
}
