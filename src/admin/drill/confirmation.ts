/** Reads from the status of a group whether it serves from a node to which it has been moved. */
import { failureText } from "../../protocol/wording.ts";
import { mismatchProblem } from "../../status/health/evidence_problems.ts";
import { Survey } from "../../status/health/survey.ts";
import type { GroupStatus, StatusDocument } from "../../status/types.ts";
import { sanitizeLogLine } from "../../base/log_line.ts";

/** Whether the group has served from the node in its present epoch. */
export function hasServed({ evidence = [], epoch }: GroupStatus, node: string | null): boolean {
  return evidence.some((each) =>
    each.node === node && each.at !== undefined && each.epoch === epoch
  );
}

/** Why a drill must still wait before it leaves the node, or null if the evidence is complete. */
export function missingEvidence(group: GroupStatus, node: string): string | null {
  if (!hasServed(group, node)) {
    return group.endpoint?.failure ?? "the agents have not confirmed that it serves";
  }
  const { healthPassed } = group.evidence!.find((each) => each.node === node)!;
  if (healthPassed !== false) return null;
  return `its health test has not passed. For the reason, run "bascule health" on ${node}`;
}

/**
 * Whether only the health test is missing, and the active node still regards the service as starting.
 * That node fails the service at its start timeout, or once it has stopped working.
 */
export function isWarmingUp(document: StatusDocument, group: GroupStatus): boolean {
  const { owner, evidence = [] } = group;
  const isAwaited = evidence.some((each) => each.node === owner && each.healthPassed === false);
  if (!isAwaited || !hasServed(group, owner)) return false;
  return new Survey(document).interruption(group)?.code === "group-in-transition";
}

/** Whether the answer of the active node, with which the others will be compared, is about to be recorded. */
export function awaitsReference(group: GroupStatus): boolean {
  const { owner, endpoint } = group;
  return endpoint !== undefined && keepsRecord(group, owner) && !hasServed(group, owner);
}

/**
 * Whether the agents will record that the group serves from a node. They cannot if that node has not
 * sent its record, or if no other node reaches the endpoint.
 *
 * @param before the status of the group before the drill
 */
export function canConfirm(before: GroupStatus, node: string): boolean {
  const isJudged = hasServed(before, before.owner) ||
    before.evidence?.some((each) => each.node === before.owner && each.mismatch !== undefined);
  return keepsRecord(before, node) && (before.endpoint === undefined || isJudged === true);
}

/** Like `canConfirm`, for a move that begins without waiting for the answer of the original node. */
export function expectsEvidence(before: GroupStatus, node: string): boolean {
  const { endpoint, evidence = [] } = before;
  const isObserved = endpoint?.state === "up" && awaitsReference(before) ||
    evidence.some((each) => each.node === before.owner && each.at !== undefined);
  return canConfirm(before, node) || isObserved && keepsRecord(before, node);
}

/** Describes why the group does not work on the node, or returns null while it still may. */
export function failureOn(group: GroupStatus, node: string, isImpatient: boolean): string | null {
  const ban = group.failures?.[node];
  if (ban !== undefined) return `${group.name} failed on ${node}: ${failureText(ban)}`;
  const mismatch = group.evidence?.find((each) => each.node === node)?.mismatch;
  // The mismatch of an earlier drill remains until this one has succeeded.
  if (mismatch === undefined || mismatch.epoch !== group.epoch) return null;
  if (mismatch.unanswered && !isImpatient) return null;
  const { summary, details = [], remedies } = mismatchProblem(group, node, mismatch);
  const lines = details.map((line) => `  ${sanitizeLogLine(line)}`);
  return [summary, ...lines, remedies[0]!.steps[0]!.text].join("\n");
}

function keepsRecord({ evidence = [] }: GroupStatus, node: string | null): boolean {
  return evidence.some((each) => each.node === node);
}
