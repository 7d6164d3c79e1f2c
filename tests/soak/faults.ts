/** The programme of faults: each round breaks the cluster, repairs it and changes it. */
import { testDeliveries } from "./checkers/agreement.ts";
import { testChange } from "./checkers/interruptions.ts";
import { followRemedies } from "./checkers/remedies.ts";
import { CHECKERS } from "./checkers/table.ts";
import { install } from "./install.ts";
import { drawPlan, FIXED_PLANS } from "./plan.ts";
import { play } from "./round.ts";
import type { Site } from "./site.ts";
import type { Programme } from "./types.ts";
import { becomes } from "./waiting.ts";

/** Installs a cluster with all features, and returns its programme. */
export async function installFaults(site: Site): Promise<Programme> {
  await install(site);
  return { checkers: CHECKERS, fixedRounds: FIXED_PLANS.length, play: () => playRound(site) };
}

async function playRound(site: Site): Promise<boolean> {
  const { report, settings } = site;
  const plan = settings.fixed
    ? FIXED_PLANS[report.lastRound - 1]!
    : drawPlan(settings, report.lastRound);
  report.print(`${settings.mode}: ${plan.entries.map(({ action }) => action).join(" ")}`);
  await play(site, plan);
  if (!await followRemedies(site)) return false;
  if (site.maySplit) {
    for (const writer of site.writers) await becomes(site.limits.repair, () => writer.rewrite());
    site.maySplit = false;
  }
  for (const change of plan.changes) {
    // After a failed change, the nodes may have different files.
    if (!await site.attempt(() => testChange(site, change).then(() => true))) return false;
  }
  return await site.attempt(() => testDeliveries(site, plan.deliveries)) ?? false;
}
