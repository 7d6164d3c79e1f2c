/**
 * Tests one cluster until its time is over or it cannot be repaired. `launch.ts` runs this program
 * in a network namespace and a mount namespace of its own.
 */
import { withCluster } from "../e2e/cluster.ts";
import { run } from "../e2e/network.ts";
import { isHealthy } from "./checkers/remedies.ts";
import { installFaults } from "./faults.ts";
import { Report } from "./report.ts";
import { installRoutine } from "./routine/programme.ts";
import type { Settings } from "./settings.ts";
import { Site } from "./site.ts";
import type { Checker } from "./types.ts";
import { becomes } from "./waiting.ts";

type Checkers = ReadonlyMap<string, Checker>;

async function soak(site: Site): Promise<void> {
  const { report, settings } = site;
  const programme = await (settings.routine ? installRoutine : installFaults)(site);
  if (!await becomes(site.limits.repair, () => isHealthy(site, 0))) {
    return site.find("start", "the new cluster did not become healthy");
  }
  // The cluster was set up manually, so this installs the start gates.
  const { code, stderr } = await site.run(
    site.servers[0]!,
    "bascule apply --yes",
    site.limits.repair,
  );
  if (code !== 0) return site.find("start", `bascule apply failed: ${stderr}`);
  const checkers = new Map<string, Checker>();
  for (const [name, create] of Object.entries(programme.checkers)) {
    const checker = create(site, (text) => site.find(name, text));
    checkers.set(name, checker);
    if (checker.watch) site.repeat(500, checker.watch);
  }
  await programme.begin?.();
  while (await programme.play()) {
    for (const checker of checkers.values()) await site.attempt(() => checker.inspect?.());
    report.count(`rounds with ${settings.mode}`);
    if (settings.fixed && report.lastRound === programme.fixedRounds) {
      return await sabotage(site, checkers);
    }
    if (!settings.fixed && Date.now() > settings.until) return;
    await keepLogs(site);
    report.lastRound++;
  }
}

/** Proves that each checker can fail. */
async function sabotage(site: Site, checkers: Checkers): Promise<void> {
  const { report } = site;
  const [limits, provoked] = [{ ...site.limits }, report.provoked = new Set<string>()];
  try {
    for (const [name, checker] of checkers) {
      provoked.delete(name);
      const undo = await checker.sabotage();
      await checker.inspect?.();
      if (!await becomes(limits.repair, () => provoked.has(name))) {
        throw new Error(`the checker ${name} did not notice its sabotage`);
      }
      report.count("checkers proven");
      Object.assign(site.limits, limits);
      await undo?.();
    }
  } catch (error) {
    report.provoked = undefined;
    throw error;
  }
}

/** Copies the logs, the state and the configuration of every node if the round has a finding. */
async function keepLogs({ report, settings, machines }: Site): Promise<void> {
  if (report.findings.at(-1)?.round !== report.lastRound) return;
  for (const { name, directory, host } of machines) {
    const target = `${settings.logs}/round-${report.lastRound}/${name}`;
    await Deno.mkdir(target, { recursive: true });
    const files = ["agent.log", "state", "etc/bascule.toml"].map((it) => `${directory}/${it}`);
    const logs = `${host.root}/var/log${settings.routine ? "" : "/redis"}`;
    await run(["cp", "-r", ...files, logs, target]);
  }
}

if (import.meta.main) {
  const [json, scratch, cgroup] = Deno.args as [string, string, string];
  const settings: Settings = JSON.parse(json);
  const report = new Report(settings);
  // Standard input ends when the supervising process does.
  Deno.stdin.read(new Uint8Array(1)).then(() => Deno.exit(1));
  await withCluster(
    { stateOnDisk: true, ...(settings.mode !== "majority" && { pair: settings.mode }) },
    async (cluster) => {
      const site = new Site(cluster, settings, report, cgroup);
      await site.attempt(() => soak(site));
      await site.close();
      await keepLogs(site);
      report.counts["writes"] ??= site.writers.reduce((sum, it) => sum + it.acknowledged(), 0);
    },
  );
  await Deno.writeTextFile(`${scratch}/result`, JSON.stringify(report));
  Deno.exit(0);
}
