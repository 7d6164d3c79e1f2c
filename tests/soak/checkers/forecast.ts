/** Tests the forecast: if a group is said to be able to fail over, a power cut must prove it. */
import { flag } from "../files.ts";
import type { Machine } from "../machine.ts";
import type { Site } from "../site.ts";
import type { CheckerFactory } from "../types.ts";
import { becomes } from "../waiting.ts";

/** Returns the groups of a server that can fail over, according to every node that has a quorum. */
export function readyGroups(site: Site, server: Machine): string[] {
  const views = site.machines.flatMap(({ status }) => status?.quorum.have ? [status] : []);
  return [...new Set(site.clients.map(({ group }) => group))].filter((group) =>
    views.length > 0 &&
    views.every(({ groups, health }) =>
      groups.some(({ name, owner }) => name === group && owner === server.name) &&
      health?.failover.some((each) => each.group === group && each.ready)
    )
  );
}

/** Cuts the power of a server that has such groups, and waits until their clients are served. */
export async function testForecast(site: Site, server: Machine): Promise<void> {
  const groups = readyGroups(site, server);
  if (groups.length === 0) return;
  site.report.log(`power cut of ${server.name}, because ${groups} can fail over`);
  await server.powerOff();
  const cutAt = Date.now();
  const waiting = () =>
    site.clients.filter((it) => groups.includes(it.group) && it.servedAt < cutAt);
  site.report.count("forecasts checked");
  if (await becomes(site.limits.failover, () => waiting().length === 0)) {
    return site.report.log(`the failover took ${Date.now() - cutAt} ms`);
  }
  const names = waiting().map(({ name }) => name).join(", ");
  site.find("forecast", `not served after the power cut of ${server.name}: ${names}`);
}

/** The rounds call {@linkcode testForecast} while their lasting faults are in effect. */
export const forecast: CheckerFactory = (site) => ({
  async sabotage() {
    await becomes(site.limits.repair, () => readyGroups(site, site.active("web")).includes("web"));
    flag(`${site.passive("web").directory}/broken-web`);
    site.limits.failover = 2 * site.settings.deadtime;
    await testForecast(site, site.active("web"));
  },
});
