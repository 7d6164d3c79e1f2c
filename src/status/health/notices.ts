/** Condenses the problems that do not affect the verdict, for `status` and the dashboard. */
import { listed } from "../../base/format.ts";
import type { Problem } from "../health_types.ts";

/** More subjects than this are only counted. */
const MAX_NAMED = 3;

/** The notices that share a line. */
export interface NoticeKind {
  readonly code: string;
  readonly label: "info" | "acknowledged";
  /** The summary of the first notice, followed by the number and the subjects of the others. */
  readonly text: string;
  readonly notices: readonly Problem[];
}

/** Whether a problem is harmless or acknowledged. */
export function isNotice({ severity }: Problem): boolean {
  return severity === "info";
}

/** One entry for each code. Acknowledged warnings are kept apart, with their reasons. */
export function noticeKinds(problems: readonly Problem[]): NoticeKind[] {
  const kinds = Map.groupBy(problems.filter(isNotice), (each) => `${labelOf(each)} ${each.code}`);
  return [...kinds.values()].map((notices) => {
    const first = notices[0]!;
    const text = [first.summary, ...othersText(notices.slice(1)), ...reasonsText(notices)];
    return { code: first.code, label: labelOf(first), text: text.join(" "), notices };
  });
}

function labelOf({ acknowledged }: Problem): NoticeKind["label"] {
  return acknowledged === undefined ? "info" : "acknowledged";
}

function othersText(others: readonly Problem[]): string[] {
  if (others.length === 0) return [];
  const subjects = [...new Set(others.map(({ subject }) => subject.name))];
  const names = subjects.length > MAX_NAMED ? "" : `, for ${listed(subjects)}`;
  return [`(${others.length} more${names})`];
}

function reasonsText(notices: readonly Problem[]): string[] {
  const reasons = new Set(notices.flatMap(({ acknowledged }) => acknowledged?.reason ?? []));
  return reasons.size === 0 ? [] : [`Reason: ${[...reasons].join("; ")}`];
}
