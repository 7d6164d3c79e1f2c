/**
 * The public form of the texts of a group that quote its failures. These texts are built again from the
 * public failures, so that the agent's words after a quotation are not lost.
 */
import type { GroupFailure } from "../../protocol/messages.ts";
import {
  banText,
  cleanupAdvice,
  failureText,
  noCandidateText,
  retryingText,
} from "../../protocol/wording.ts";
import type { CandidateStatus, DecisionStatus, GroupStatus } from "../types.ts";
import { ownFacts, ownRuleText, ownWords } from "./public_texts.ts";

type Failures = ReadonlyMap<string, GroupFailure>;

/** The objections whose texts do not come from another node. */
const OWN_OBJECTIONS: readonly unknown[] = ["replica", "old-file", "conflict"];

/** Reduces `failures`, `failed`, `unready`, `candidates`, `why` and `reason`. */
export function withPublicFailures(group: GroupStatus): GroupStatus {
  const { failed, unready, unreadyPublic = [], why, reason } = group;
  const failures: Failures = new Map(Object.entries(mapped(group.failures ?? {}, publicFailure)));
  const candidates = group.candidates?.map((each) => publicCandidate(each, failures));
  const decision = why && publicDecision(why, group.name, candidates ?? [], failures);
  const failedText = (text: string, node: string) =>
    failures.has(node) ? failureText(failures.get(node)!) : ownWords(text);
  const unreadyText = (text: string, node: string) =>
    unreadyPublic.includes(node) ? text : ownWords(text);
  return {
    ...group,
    ...(group.failures && { failures: Object.fromEntries(failures) }),
    ...(failed && { failed: mapped(failed, failedText) }),
    ...(unready && { unready: mapped(unready, unreadyText) }),
    ...(candidates && { candidates }),
    ...(decision && { why: decision }),
    ...(reason && { reason: reason === why?.text ? decision!.text : ownWords(reason) }),
  };
}

function publicFailure(failure: GroupFailure): GroupFailure {
  if (failure.public) return failure;
  const { reason, cause, latest } = failure;
  return {
    ...failure,
    reason: ownWords(reason),
    ...(cause && { cause: ownWords(cause) }),
    ...(latest && { latest: ownWords(latest) }),
  };
}

function publicCandidate(candidate: CandidateStatus, failures: Failures): CandidateStatus {
  const { node, against, objection } = candidate;
  if (against === null || OWN_OBJECTIONS.includes(objection?.code)) return candidate;
  const ban = objection?.code === "banned" ? failures.get(node) : undefined;
  return { ...candidate, against: ban ? banText(ban) : ownWords(against) };
}

function publicDecision(
  why: DecisionStatus,
  group: string,
  candidates: readonly CandidateStatus[],
  failures: Failures,
): DecisionStatus {
  if (why.public) return why;
  const { rule, known } = why;
  const owner = String(known.owner);
  let text = ownRuleText(rule, why.text);
  if (rule === "retrying" && failures.has(owner)) {
    text = retryingText(owner, failures.get(owner)!);
  } else if (["no-candidate", "instance-waits"].includes(rule) && failures.size > 0) {
    text = noCandidateText(group, candidates) + cleanupAdvice(group);
  }
  return { ...why, text, known: ownFacts(known) };
}

function mapped<T>(
  byNode: Readonly<Record<string, T>>,
  change: (value: T, node: string) => T,
): Record<string, T> {
  return Object.fromEntries(Object.entries(byNode).map(([node, it]) => [node, change(it, node)]));
}
