/** Follows the steps of a guide on the machines of a test. */
import assert from "node:assert/strict";
import { sleep } from "../../src/os/process/timers.ts";
import type { StatusDocument } from "../../src/status/types.ts";
import type { Outcome } from "../e2e/network.ts";
import { type Step, stepsOf } from "./steps.ts";

/** The machines node1, node2, witness and client. */
export interface Site {
  /** The root directory of a running machine, if the test can reach it directly. */
  rootOf?(host: string): string;
  /** The first two bytes of the addresses of its two networks, such as `10.88`. */
  readonly prefix: string;
  /** How the guide's text must be changed for these machines, apart from its networks. */
  readonly changes: readonly Change[];
  /** Longest wait for a condition, in milliseconds. */
  readonly patience: number;
  /** Runs a bash script as root. */
  run(host: string, script: string): Promise<Outcome>;
  /** Cuts or restores the power. */
  power(host: string, on: boolean): Promise<void>;
  /** Disconnects or reconnects one network, by default both. */
  connect(host: string, connected: boolean, network?: 0 | 1): Promise<void>;
}

/** Every occurrence of a text or a global pattern, and its replacement. */
export type Change = readonly [from: string | RegExp, to: string];

/** The steps run without a terminal. Each guide moves its group itself, so it needs no drill. */
const CONFIRMED: Change = ["bascule apply", "bascule apply --yes --no-drill"];

/** Runs a script that must succeed, and returns its standard output. */
export async function mustRun(site: Site, host: string, script: string): Promise<string> {
  const { code, stdout, stderr } = await site.run(host, `set -e\n${script}`);
  assert.equal(code, 0, `${host}: ${script}: exit code ${code}: ${stdout}${stderr}`);
  return stdout;
}

/** Follows a whole guide, after which the cluster must have nothing to report. */
export async function follow(
  site: Site,
  text: string,
  more: readonly Change[] = [],
): Promise<void> {
  await followSteps(site, text, more);
  await hasNothingToReport(site);
}

/** Follows every step in `text`, and fails at the first one that does not do what it promises. */
export async function followSteps(
  site: Site,
  text: string,
  more: readonly Change[] = [],
): Promise<void> {
  const networks: Change[] = [
    ["192.0.2.", `${site.prefix}.0.`],
    ["198.51.100.", `${site.prefix}.1.`],
    // The simulated BMCs. They do not list their cipher suites, and ipmitool would wait 10 s for that.
    ["203.0.113.", `${site.prefix}.0.20`],
    ["-I lanplus", "-I lanplus -C 3"],
    ["lanplus = true", "lanplus = true, cipher = 3"],
  ];
  const changed = [...more, ...site.changes, ...networks, CONFIRMED]
    .reduce((all, [from, to]) => all.replaceAll(from, to), text);
  for (const step of stepsOf(changed)) {
    // No host may still be busy when a failure ends the test.
    const results = await Promise.allSettled(step.hosts.map((host) => perform(site, step, host)));
    for (const result of results) if (result.status === "rejected") throw result.reason;
  }
}

/** Breaks when the cluster of a guide would get a warning from the checks that take minutes to report. */
async function hasNothingToReport(site: Site): Promise<void> {
  for (const host of ["node1", "node2"]) await mustRun(site, host, "bascule check --host");
  // A scan that has failed on a busy machine is repeated only after a minute.
  for (const end = performance.now() + 4 * site.patience;; await sleep(site.patience / 100)) {
    const { stdout } = await site.run("node2", "bascule status --json");
    const { comparison = [], groups, health }: StatusDocument = JSON.parse(stdout);
    const hasUnits = groups.some(({ resources }) =>
      resources.some(({ kind }) => kind === "systemd")
    );
    const areEqual = (comparison.length > 0 || !hasUnits) &&
      comparison.every((it) => it.nodes.length > 1 && it.differences.length + it.gaps.length === 0);
    if (areEqual && health!.verdict === "OK") return;
    assert.ok(performance.now() < end, JSON.stringify({ comparison, health }));
  }
}

async function perform(site: Site, step: Step, host: string): Promise<void> {
  if ("action" in step) {
    if (step.action.endsWith("connect")) {
      return await site.connect(host, step.action === "Reconnect", step.network);
    }
    return await site.power(host, step.action === "Power");
  }
  const deadline = performance.now() + site.patience;
  while (true) {
    const { code, stdout, stderr } = await site.run(host, step.script);
    if (code === 0 && step.accepts(stdout)) return;
    assert.ok(
      step.waits && performance.now() < deadline,
      `${step.title}\n${host}: ${step.script}: exit code ${code}: ${stdout}${stderr}`,
    );
    await sleep(site.patience / 200);
  }
}
