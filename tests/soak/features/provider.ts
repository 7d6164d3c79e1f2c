/** An address that only a provider moves. The test's own routing table follows the provider. */
import assert from "node:assert/strict";
import { must } from "../../e2e/network.ts";
import { outage, SECRET, type Server } from "../../resource/provider/cloud.ts";
import { HetznerCloud, hetznerKeys, refusal } from "../../resource/provider/hetzner_cloud.ts";
import { OBSERVER, type Site } from "../site.ts";
import type { Action, Feature, Turn, Undo } from "../types.ts";
import * as toml from "./toml.ts";

const ADDRESS = "203.0.113.7";
const PORT = 8077;
/** A cluster with `quorum = "survivor"` cannot have a provider. */
const clouds = new WeakMap<Site, HetznerCloud>();

/** The faults are brief, because no node can know where the address leads while they last. */
function brief(begin: (cloud: HetznerCloud, turn: Turn) => Undo): Action {
  return {
    unforeseeable: true,
    holds: () => ["provider"],
    begin(turn) {
      const cloud = clouds.get(turn.site);
      if (cloud === undefined) return undefined;
      const undo = begin(cloud, turn);
      const timer = setTimeout(undo, turn.site.limits.delay / 2);
      return () => (clearTimeout(timer), undo());
    },
  };
}

/** A group with a Floating IP of a simulated Hetzner Cloud. */
export const provider: Feature = {
  configure(site) {
    if (site.settings.mode === "survivor") return "";
    const host = (server: Server) => site.cluster.network.address(server, 0);
    const cloud = new HetznerCloud(ADDRESS, { alpha: host("alpha"), beta: host("beta") });
    cloud.route = (to) => {
      site.report.log(`the provider points ${ADDRESS} at ${to}`);
      site.report.count("moves by the provider");
      return must(["ip", "route", "replace", ADDRESS, "via", host(to!)]);
    };
    clouds.set(site, cloud);
    const { addr } = Deno.serve({ hostname: OBSERVER, port: 0, onListen() {} }, cloud.handle);
    return `[providers.cloud]
      ${hetznerKeys(site.directory, `http://${OBSERVER}:${addr.port}`)}
      interval = "2s"
      ${toml.visitedGroup(site, "cloud", ADDRESS, PORT)}
      resources = [{ kind = "ip", address = "${ADDRESS}/32", interface = "eth0", provider = "cloud" },
        ${toml.processResource(site, "cloud", PORT)}]`;
  },
  actions: {
    "provider-outage": brief((cloud, { random }) => {
      cloud.fault = random.pick([outage, () => refusal(429, "rate_limit_exceeded")]);
      return () => cloud.fault = undefined;
    }),
    "provider-delay": brief((cloud, { server }) => cloud.delay(server.name as Server)),
    "provider-late-claim": {
      begin: ({ site }) => clouds.get(site)?.point(site.passive("cloud").name as Server),
    },
  },
  verify(site) {
    if (!clouds.has(site)) return;
    assert.equal(clouds.get(site)!.holder, site.active("cloud").name);
    for (const { node } of site.machines) {
      assert.ok(!node.log.includes(SECRET), "a log has the token");
    }
  },
};
