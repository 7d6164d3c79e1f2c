/** A real container that saves its data when it is stopped, and then hangs. */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { must } from "../../e2e/network.ts";
import { lives } from "../fixtures.ts";
import { until } from "./stack.ts";

/** Creates the container `one`, and resolves to the settings of its resource. */
export async function createSilent(engine: string, folder: string) {
  const save = 'timeout 8 sh -c "while :; do :; done"; : >/shared/saved';
  const script = `trap '${save}' TERM; : >/shared/up; sleep 600 & wait; exec sleep 600`;
  const create = ["create", "--name", "one", "--network", "none", "-v", `${folder}:/shared`];
  await must([engine, ...create, "localhost/shop:1", "sh", "-c", script], 170_000);
  const test = `cd ${folder}; [ -e saved -o ! -e hung ] && { [ ! -e up ] || touch passed; }`;
  const healthCheck = { command: ["sh", "-c", test], fall: 1 };
  const times = { stopTimeout: 600_000, monitorInterval: 500 };
  return { kind: "container", name: "one", healthCheck, ...times } as const;
}

/** Breaks when the processes of the container are not found, so that it seems idle or unmeasurable. */
export async function assertKilledAfterSaving(folder: string, pids: readonly number[]) {
  await until("the test has passed", () => existsSync(`${folder}/passed`));
  Deno.writeTextFileSync(`${folder}/hung`, "");
  await until("the container has ended", () => !pids.some(lives));
  assert.ok(existsSync(`${folder}/saved`));
}
