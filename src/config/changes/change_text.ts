/**
 * Converts configuration changes to and from text. The API and heartbeats carry a change as one line,
 * and released versions parse that line, so its form is fixed. Only this module reads such lines.
 */
import type { Change, ChangeSubject, Differences } from "./change.ts";

/** Formats a change, as in `cluster.keepalive was "1s", becomes "2s"`. */
export function formatChange(change: Change): string {
  return change.refusal === undefined ? describe(change) : `${describe(change)}: ${change.refusal}`;
}

function describe(change: Change): string {
  const key = change.key?.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);
  const path = [change.section, change.name, key].filter(Boolean).join(".");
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
export function formatDifferences(differences: Differences): Differences<string> {
  return {
    ...differences,
    live: differences.live.map(formatChange),
    restart: differences.restart.map(formatChange),
    refused: differences.refused.map(formatChange),
  };
}

/** Recovers the subject of a line that an agent has sent, even if its values were removed. */
export function parseChange(line: string): ChangeSubject {
  const [, section = "", path, rest = ""] = /^(\w+)\.(\S+) (.*)/s.exec(line) ?? [];
  if (path === undefined) return { kind: "other", section };
  if (rest.startsWith("is new")) return { kind: "added", section };
  // Older agents use the second wording.
  if (/^is (removed|taken out)/.test(rest)) return { kind: "removed", section };
  const key = path.split(".").at(-1)!.replace(/_([a-z])/g, (_, letter) => letter.toUpperCase());
  return { kind: "changed", section, key };
}

/** Removes the configured values from the line of a change. */
export function withoutChangedValues(line: string): string {
  return line.replace(/ was .*$/s, " changes");
}

/** Like {@link withoutChangedValues}, but for a line of output that need not describe a change. */
export function redactIfChange(line: string): string {
  return line.replace(/ was .*, becomes .*/, " changes");
}
