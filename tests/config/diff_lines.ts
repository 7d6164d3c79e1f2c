/** Compares configurations as a client of the API sees the result. */
import assert from "node:assert/strict";
import type { Differences } from "../../src/config/changes/change.ts";
import {
  formatChange,
  formatDifferences,
  parseChange,
  withoutChangedValues,
} from "../../src/config/changes/change_text.ts";
import { diffConfigs } from "../../src/config/changes/diff.ts";
import { restartKind } from "../../src/config/changes/restart_kind.ts";
import type { Config } from "../../src/config/types.ts";

/** Returns the changes as text, and checks that the text implies the same restart as the change. */
export function diffLines(running: Config, next: Config, node: string): Differences<string> {
  const differences = diffConfigs(running, next, node);
  for (const change of [...differences.live, ...differences.restart, ...differences.refused]) {
    const line = formatChange(change);
    for (const sent of [line, withoutChangedValues(line)]) {
      assert.equal(
        restartKind("majority", [parseChange(sent)]),
        restartKind("majority", [change]),
        sent,
      );
    }
  }
  return formatDifferences(differences);
}
