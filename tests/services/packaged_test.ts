/** `bascule add` and `bascule apply` with Debian's services, as their real clients see them. */
import assert from "node:assert/strict";
import { basculeExecutable } from "../executable.ts";
import { long } from "../long.ts";
import { skippedFor } from "../needs.ts";
import { runApart, soakMissing } from "../soak/launch.ts";
import { bareRoot, SERVICES } from "./table.ts";
import type { Trial } from "./trial.ts";

const TIMEOUT_MS = 30 * 60_000;
const test = long(skippedFor(soakMissing()));

for (const [service, { obstacle }] of Object.entries(SERVICES)) {
  const result = obstacle === undefined
    ? "the two commands give a failover that keeps flushed items"
    : "add names the obstacle, and the original keeps working";
  test(`${service}: ${result}`, async () => {
    // Breaks when data stay behind, the second server lacks something, or add asks needlessly.
    const trial: Trial = {
      service,
      debian: await bareRoot(),
      executable: await basculeExecutable(),
    };
    const program = `${import.meta.dirname}/trial.ts`;
    const failure = await runApart(program, trial, AbortSignal.timeout(TIMEOUT_MS));
    assert.ok(failure === "", failure);
  });
}
