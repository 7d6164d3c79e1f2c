/** Compares configurations as a client of the API sees the result. */
import assert from "node:assert/strict";
import type { Differences } from "../../src/config/changes/change.ts";
import { formatBrief, formatDifferences } from "../../src/config/changes/change_text.ts";
import { diffConfigs } from "../../src/config/changes/diff.ts";
import type { Config } from "../../src/config/types.ts";

/** Returns the changes as text, and checks that the brief form quotes no values. */
export function diffLines(running: Config, next: Config, node: string): Differences<string> {
  const differences = diffConfigs(running, next, node);
  for (const change of [...differences.live, ...differences.restart, ...differences.refused]) {
    assert.doesNotMatch(formatBrief(change), / was .*, becomes /);
  }
  const { changes: _, ...lines } = formatDifferences(differences);
  return lines;
}
