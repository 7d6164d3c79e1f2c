/** Contexts, scripts and process helpers for the tests of resources. */

import assert from "node:assert/strict";
import type { ResourceContext, ResourceKind } from "../../src/resource/kind.ts";
import { leaveOutlets } from "../../src/resource/process/output/outlet.ts";
import { testUnless, whyNot } from "../needs.ts";
import { until } from "../wait.ts";

/** A resource context that records log lines and reported exits. */
export interface TestContext extends Omit<ResourceContext, "guard"> {
  readonly lines: string[];
  readonly deaths: string[];
  /** Resolves to the reason of the first exit that the resource reports. */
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

/** Short timeouts for a resource under test. */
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

/** A signal that is aborted after a delay. `clear` cancels its timer. */
export function abortAfter(milliseconds: number): { signal: AbortSignal; clear: () => void } {
  const controller = new AbortController();
  const timer = setTimeout(() => controller.abort("timed out"), milliseconds);
  return { signal: controller.signal, clear: () => clearTimeout(timer) };
}

/** Whether a process is running. A zombie does not count. */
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

/** Waits until a file contains an integer, and returns it. */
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

/**
 * Registers a test with a temporary directory. Afterwards, the directory is removed and the
 * processes passed to `ends` are killed.
 */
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
      // Retry, because a resource may still be recording its processes in the background.
      const remove = () => Deno.remove(dir, { recursive: true });
      await remove().catch(remove).catch(remove);
    }
  });
}

/**
 * Asserts that a stop fails while the file `blind` makes the service's scripts exit with 1, since
 * the service may be running. As a side effect, this waits for the background scan of its
 * processes.
 */
export async function stopBlindly(kind: ResourceKind, dir: string): Promise<void> {
  await Deno.writeTextFile(`${dir}/blind`, "");
  await assert.rejects(kind.stop(never(), false), /exited with code 1/);
  await Deno.remove(`${dir}/blind`);
}

/** The command line that runs a shell script. */
export function sh(script: string): string[] {
  return ["/bin/sh", "-c", script];
}
