/** Checks that each service runs only once, and that the verdict agrees with what clients see. */
import type { StatusDocument } from "../../../src/status/types.ts";
import { VIRTUAL_ADDRESS } from "../../e2e/cluster.ts";
import { must } from "../../e2e/network.ts";
import { DATABASE } from "../features/database.ts";
import { FEATURES } from "../features/table.ts";
import { serviceCommand } from "../features/toml.ts";
import { follower, namesIn } from "../files.ts";
import { signal } from "../machine.ts";
import type { CheckerFactory } from "../types.ts";
import { becomes } from "../waiting.ts";

/** No process of a service writes to the group's trace after its successor has done so. */
export const copies: CheckerFactory = (site, find) => {
  const newLines = follower();
  const recent = new Map<string, string[]>();
  return {
    watch() {
      for (const group of namesIn(`${site.directory}/traces`)) {
        for (const copy of newLines(`${site.directory}/traces/${group}`)) {
          const earlier = recent.get(group) ?? [];
          if (copy === earlier[0]) continue;
          if (earlier.includes(copy) && !site.maySplit) {
            find(`${group} ran twice, as the processes ${copy} and ${earlier[0]}`);
          }
          // Remember only the last four process ids, because the kernel reuses them.
          recent.set(group, [copy, ...earlier.slice(0, 3)]);
        }
      }
    },
    sabotage() {
      const [program, ...args] = [...site.passive("web").host.enter, ...serviceCommand(site, 8001)];
      const env = { BASCULE_NODE: "client", BASCULE_GROUP: "web" };
      const child = new Deno.Command(program!, { args, env, detached: true }).spawn();
      return Promise.resolve(() => signal(-child.pid, "SIGTERM"));
    },
  };
};

/** No virtual IP address is on both servers. */
export const addresses: CheckerFactory = (site, find) => ({
  async watch() {
    let common = [...site.visitors, DATABASE].map(({ address }) => address);
    // The first server is asked twice, because an address may move between two requests.
    for (const server of [...site.servers, site.servers[0]!]) {
      const held = await server.addresses();
      common = common.filter((address) => server.isOn && held.includes(address));
      if (common.length === 0 || site.maySplit) return;
    }
    find(`both servers have ${common}`);
  },
  async sabotage() {
    const ip = site.cluster.network.on(site.passive("web").name, ["ip", "address"]);
    await must([...ip, "add", `${VIRTUAL_ADDRESS}/32`, "dev", "lo"]);
    return () => must([...ip, "flush", "dev", "lo", "to", VIRTUAL_ADDRESS]);
  },
});

/** The verdict DOWN excuses only the groups that it names, or one group would hide all others. */
function claimsService(status: StatusDocument | null, group: string): boolean {
  if (status?.health === undefined) return false;
  const { verdict, problems } = status.health;
  // The clients of the shared volume use the attachments of the instances.
  const concerns = (name: string) => name === group || group === "@pool" && /^all\b/.test(name);
  return !problems.some(({ code, subject, stops = [] }) =>
    code === "group-stopped" ? concerns(subject.name) : verdict === "DOWN" && stops.some(concerns)
  );
}

/** While a node's verdict is not DOWN, every client is served within the stated delay. */
export const verdict: CheckerFactory = (site, find) => {
  const excusedAt = new Map<string, number>();
  return {
    watch() {
      for (const { name, status } of site.machines) {
        for (const client of site.clients) {
          const key = `${name} ${client.name}`;
          if (!excusedAt.has(key) || site.maySplit || !claimsService(status, client.group)) {
            excusedAt.set(key, Date.now());
          }
          const time = Date.now() - Math.max(client.servedAt, excusedAt.get(key)!);
          if (time <= site.limits.delay) continue;
          find(
            `${client.name} was not served for ${time} ms, but ${name} did not report it as DOWN`,
          );
        }
      }
    },
    async sabotage() {
      site.limits.delay = 1500;
      await must(["ip", "route", "add", "blackhole", VIRTUAL_ADDRESS]);
      return () => must(["ip", "route", "del", "blackhole", VIRTUAL_ADDRESS]);
    },
  };
};

/** In a repaired cluster, every feature has the effect that its `verify` expects. */
export const features: CheckerFactory = (site, find) => ({
  async inspect() {
    for (const feature of FEATURES) {
      let failure: unknown;
      const verify = () =>
        Promise.try(() => feature.verify?.(site)).then(() => true, (error) => {
          failure = error;
        });
      if (!await becomes(site.limits.delay, verify)) find(String(failure));
    }
  },
  async sabotage() {
    site.limits.delay = 0;
    await Deno.writeTextFile(`${site.passive("web").directory}/hook-web`, "active");
  },
});
