/** Contexts, scripts and looks at processes for the tests of resources. */

import assert from "node:assert/strict";
import type { ResourceContext, ResourceKind } from "../../src/resource/kind.ts";
import { leaveOutlets } from "../../src/resource/process/output/outlet.ts";
import { testUnless, whyNot } from "../needs.ts";
import { until } from "../wait.ts";

/** A context that writes down what it is told. */
export interface TestContext extends Omit<ResourceContext, "guard"> {
  readonly lines: string[];
  readonly deaths: string[];
  /** Resolves with the reason of the next death. */
  death(): Promise<string>;
}

/** A context for a node "a" and a group "web". */
export function testContext(change: Partial<ResourceContext> = {}): TestContext {
  const lines: string[] = [];
  const deaths: string[] = [];
  let waiting: ((reason: string) => void) | undefined;
  return {
    node: "a",
    group: "web",
    log: (level, text) => lines.push(`${level} ${text}`),
    output: (text) => lines.push(`output ${text}`),
    volumes: (name) => {
      throw new Error(`no volume ${name} in this test`);
    },
    died: (reason) => {
      deaths.push(reason);
      waiting?.(reason);
    },
    lines,
    deaths,
    death: () =>
      deaths.length > 0 ? Promise.resolve(deaths[0]!) : new Promise((resolve) => waiting = resolve),
    ...change,
  };
}

/** Durations of a resource, short. */
export const TIMES = {
  startTimeout: 5_000,
  stopTimeout: 5_000,
  monitorInterval: 0,
  monitorTimeout: 5_000,
  restarts: 1,
  restartWindow: 60_000,
} as const;

/** A signal that is never aborted. */
export function never(): AbortSignal {
  return new AbortController().signal;
}

/** A signal that the test aborts; it leaves no timer behind. */
export function abortAfter(milliseconds: number): { signal: AbortSignal; clear: () => void } {
  const controller = new AbortController();
  const timer = setTimeout(() => controller.abort("no end in time"), milliseconds);
  return { signal: controller.signal, clear: () => clearTimeout(timer) };
}

/** Whether a process lives; the dead that nobody collected do not. */
export function lives(pid: number): boolean {
  try {
    const stat = Deno.readTextFileSync(`/proc/${pid}/stat`);
    return !/^[ZX]/.test(stat.slice(stat.lastIndexOf(")") + 2));
  } catch {
    return false;
  }
}

/** Waits for a condition, with the limits that suit these tests. */
export function eventually(what: string, condition: () => unknown): Promise<void> {
  return until(what, condition, { timeout: 15_000 });
}

/** The whole number in a file, once it is there. */
export async function numberIn(path: string): Promise<number> {
  let number = NaN;
  await eventually(`a number in ${path}`, () => {
    try {
      number = parseInt(Deno.readTextFileSync(path));
    } catch {
      return false;
    }
    return !Number.isNaN(number);
  });
  return number;
}

/** A test with a directory of its own, which goes with it, as do the processes it names. */
export function withDirectory(
  name: string,
  body: (dir: string, ends: (pid: number) => number) => Promise<void>,
  options: { readonly needsRoot?: boolean; readonly needs?: readonly string[] } = {},
): void {
  const needs = [...options.needsRoot ? ["root"] : [], ...options.needs ?? []];
  testUnless(whyNot(needs), name, async () => {
    const dir = await Deno.makeTempDir({ prefix: "bascule-resource-" });
    const pids: number[] = [];
    try {
      await body(dir, (pid) => {
        pids.push(pid);
        return pid;
      });
    } finally {
      for (const pid of pids) if (lives(pid)) Deno.kill(pid, "SIGKILL");
      leaveOutlets();
      // What a start has left is noted behind its back, and may be so just now.
      const remove = () => Deno.remove(dir, { recursive: true });
      await remove().catch(remove).catch(remove);
    }
  });
}

/**
 * Stops a service whose scripts exit with 1 while there is a file `blind` in its directory: it may run, so that
 * fails. By then it is known what its start has left, which nobody else waits for.
 */
export async function stopBlindly(kind: ResourceKind, dir: string): Promise<void> {
  await Deno.writeTextFile(`${dir}/blind`, "");
  await assert.rejects(kind.stop(never(), false), /exited with code 1/);
  await Deno.remove(`${dir}/blind`);
}

/** A command line of the shell. */
export function sh(script: string): string[] {
  return ["/bin/sh", "-c", script];
}
