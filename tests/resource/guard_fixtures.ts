/** The fixtures of the tests that run a real guard. */
import assert from "node:assert/strict";
import type { ProcessResource, ResourceConfig } from "../../src/config/types.ts";
import { readTextOrEmpty } from "../../src/os/best_effort.ts";
import { cgroupDirectory, cgroupNameOf } from "../../src/os/process/cgroup.ts";
import { TIMES, withDirectory } from "./fixtures.ts";
import { GuardedGroup, guardsOf, installLauncher } from "./guarded_group.ts";

export function program(
  command: readonly string[],
  change: Partial<ProcessResource> = {},
): ProcessResource {
  return {
    kind: "process",
    id: "process:app",
    ...TIMES,
    restarts: 0,
    command,
    environment: {},
    ...change,
  };
}

export function isFrozen(pid: number): boolean {
  const cgroup = cgroupDirectory(cgroupNameOf(pid));
  return /^State:\tT/m.test(Deno.readTextFileSync(`/proc/${pid}/status`)) ||
    (cgroup !== null && readTextOrEmpty(`${cgroup}/cgroup.events`).includes("frozen 1"));
}

type Make = (resources: readonly ResourceConfig[], deadtime?: number) => GuardedGroup;

/**
 * Registers a guard test, and asserts afterwards that no guard or cell (and hence no cgroup)
 * remains.
 */
export function guardTest(
  name: string,
  body: (dir: string, make: Make) => Promise<void>,
  needsRoot = false,
): void {
  withDirectory(name, async (dir) => {
    await installLauncher(dir);
    let group: GuardedGroup | undefined;
    try {
      await body(dir, (resources, deadtime) => group = new GuardedGroup(dir, resources, deadtime));
      assert.deepEqual(group?.said.filter((line) => /^(failed|restart)/.test(line)), []);
    } finally {
      await group?.stop(true);
      group?.runner.close();
      await group?.guard.gone();
    }
    assert.deepEqual(guardsOf(dir), []);
    assert.ok(![...Deno.readDirSync(dir)].some(({ name }) => name.startsWith("guard.")));
  }, { needsRoot, needs: ["cc"] });
}
