/** A service whose recovery outlasts its start, and the attempts of a real group runner. */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import type { ResourceConfig } from "../../../src/config/types.ts";
import { eventually } from "../fixtures.ts";
import { record, stage } from "../runner_stage.ts";

/** A shell command that works for some seconds, from the beginning each time, and then creates `up`. */
export function recovery(dir: string, seconds: number): string {
  Deno.mkdirSync(dir, { recursive: true });
  return `timeout --foreground ${seconds} sh -c 'while :; do :; done'; touch ${dir}/up`;
}

/**
 * Starts the resource until it is up, and resolves to the number of attempts. Each attempt has a runner
 * of its own, as if the agent had been restarted.
 */
export async function attemptsUntilUp(dir: string, resource: ResourceConfig): Promise<number> {
  for (let attempts = 1;; attempts++) {
    const { runner, told } = stage([resource], {}, { instance: dir, runtimeDir: dir });
    const failure = () => told.find((line) => /^(startFailed|failed)/.test(line));
    const isUp = () => told.includes("started 1") && existsSync(`${dir}/up`);
    try {
      runner.start(record(1));
      await eventually(`the end of the start of ${resource.id}`, () => failure() ?? isUp());
      if (failure() === undefined) return attempts;
      assert.ok(attempts < 6, `${resource.id} never completes its recovery: ${failure()}`);
    } finally {
      runner.stop({ forced: false, epoch: 1 });
      await eventually("the stop", () => told.some((line) => line.startsWith("stopped 1")))
        .finally(() => runner.close());
    }
  }
}
