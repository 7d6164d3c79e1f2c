/** Helpers for the tests of restarts in place. */
import assert from "node:assert/strict";
import { printLine } from "../../src/cli/base/output.ts";
import type { Cluster } from "./cluster.ts";
import type { Node } from "./node.ts";

/** The number of rounds to measure. 0 disables the measurements. */
export const ROUNDS = Number(Deno.env.get("BASCULE_RESTARTS") ?? 0);

/** Starts alpha's agent through a symbolic link, which an upgrade can redirect. */
export async function startByLink(cluster: Cluster, start = () => cluster.start()): Promise<void> {
  const { alpha, beta, network } = cluster;
  Deno.symlinkSync(alpha.executable, alpha.executable = `${network.directory}/bascule`);
  await start();
  alpha.executable = beta.executable;
}

/**
 * Points the link at a new script, or at a copy of the executable if `script` is null. Returns the
 * new file's path.
 */
export function install(
  { network: { directory }, beta }: Cluster,
  script: string | null,
  mode = 0o755,
): string {
  const path = `${directory}/${crypto.randomUUID()}`;
  if (script === null) Deno.copyFileSync(beta.executable, path);
  else Deno.writeTextFileSync(path, `#!/bin/sh\n${script}\n`, { mode });
  const before = Deno.readLinkSync(`${directory}/bascule`);
  if (before.startsWith(directory)) Deno.removeSync(before);
  Deno.removeSync(`${directory}/bascule`);
  Deno.symlinkSync(path, `${directory}/bascule`);
  return path;
}

/** Runs a bascule command that must succeed, and returns its output. */
export async function say(node: Node, ...words: string[]): Promise<string> {
  const { code, stdout, stderr } = await node.bascule(...words);
  assert.equal(code, 0, stderr);
  return stdout;
}

/** Prints the median and the maximum of a list of durations. */
export function show(what: string, times: number[]): void {
  times.sort((one, other) => one - other);
  const [median, most] = [times[times.length >> 1]!, times.at(-1)!].map(Math.round);
  printLine(`${what}, ${times.length} times: median ${median} ms, at most ${most} ms`);
}
