/** Formats configuration changes. */
import type { Change, ChangeFacts, Differences, ReportedDifferences } from "./change.ts";

/** Formats a change, as in `cluster.keepalive was "1s", becomes "2s"`. */
export function formatChange(change: Change): string {
  return change.refusal === undefined ? describe(change) : `${describe(change)}: ${change.refusal}`;
}

function pathOf(change: Change): string {
  const key = change.key?.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);
  return [change.section, change.name, key].filter(Boolean).join(".");
}

function describe(change: Change): string {
  const path = pathOf(change);
  switch (change.kind) {
    case "added":
      return `${path} is new`;
    case "removed":
      return `${path} is removed`;
    case "changed":
      return change.before === change.after
        ? `${path} differs in a hidden value: ${change.before}`
        : `${path} was ${change.before}, becomes ${change.after}`;
    case "other":
      return change.text;
  }
}

/** Formats all changes for the API. */
export function formatDifferences(differences: Differences): ReportedDifferences {
  return {
    ...differences,
    live: differences.live.map(formatChange),
    restart: differences.restart.map(formatChange),
    refused: differences.refused.map(formatChange),
    changes: {
      live: differences.live.map(factsOf),
      restart: differences.restart.map(factsOf),
      refused: differences.refused.map(factsOf),
    },
  };
}

function factsOf(change: Change): ChangeFacts {
  const { kind, section, name, key } = change;
  return {
    kind,
    section,
    ...(name !== undefined && { name }),
    ...(key !== undefined && { key }),
    ...(kind === "changed" && change.wasUnset && { wasUnset: true }),
    brief: formatBrief(change),
  };
}

/** Formats a change without any configured value. */
export function formatBrief(change: Change): string {
  if (change.kind === "changed") return `${pathOf(change)} changes`;
  return change.kind === "other" && change.brief || formatChange(change);
}

/** How an administrator makes an edited file take effect. */
export const APPLY_ADVICE =
  'Run "bascule apply", or copy the file to all nodes and run "bascule config push"';
