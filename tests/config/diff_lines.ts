/** Compares configurations as a client of the API sees the result. */
import assert from "node:assert/strict";
import { releasedChange } from "../../src/base/released_text.ts";
import type { Differences } from "../../src/config/changes/change.ts";
import {
  formatBrief,
  formatChange,
  formatDifferences,
} from "../../src/config/changes/change_text.ts";
import { diffConfigs } from "../../src/config/changes/diff.ts";
import { restartKind } from "../../src/config/changes/restart_kind.ts";
import type { Config } from "../../src/config/types.ts";

/** Returns the changes as text, and checks that released commands infer the right restart from it. */
export function diffLines(running: Config, next: Config, node: string): Differences<string> {
  const differences = diffConfigs(running, next, node);
  for (const change of [...differences.live, ...differences.restart, ...differences.refused]) {
    const line = formatChange(change);
    assert.doesNotMatch(formatBrief(change), / was .*, becomes /);
    for (const sent of [line, formatBrief(change)]) {
      assert.equal(
        restartKind("majority", [releasedChange(sent)]),
        restartKind("majority", [change]),
        sent,
      );
    }
  }
  const { changes: _, ...lines } = formatDifferences(differences);
  return lines;
}
