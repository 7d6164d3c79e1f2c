/** Monitoring, hooks, notifications, the cluster key and the UPS. */
import assert from "node:assert/strict";
import { MockUpsd } from "../../agent/power/mock_upsd.ts";
import { get } from "../clients.ts";
import { flag, textOf } from "../files.ts";
import { OBSERVER } from "../site.ts";
import type { Feature } from "../types.ts";

const PAGES = ["/", "/page.json", "/history.json", "/metrics", "/health"];
const QUERIES = ["status", "explain", "events --all", "report", "volume status", "logs web"];

/** The status port and the commands that only read. */
export const monitoring: Feature = {
  configure(site) {
    let turn = 0;
    site.repeat(2000, async () => {
      const { name } = site.machines[++turn % site.machines.length]!;
      const page = PAGES[turn % PAGES.length];
      const response = await get(site.cluster.network.address(name, 0), 8080, page);
      assert.doesNotMatch(response, /^HTTP\S+ 500/, `${page} of ${name}: ${response}`);
    });
    return '[status]\nlisten = "0.0.0.0:8080"\nallow = ["10.88.0.0/24"]';
  },
  actions: { query: { begin: ({ bascule, random }) => bascule(random.pick(QUERIES)) } },
  async verify({ machines, cluster: { network } }) {
    for (const { name } of machines) {
      assert.match(await get(network.address(name, 0), 8080, "/health"), /^HTTP\S+ 200/);
    }
  },
};

/** A hook that records the last event of each group. */
export const hooks: Feature = {
  configure: ({ directory }) =>
    `[hooks.record]
    on = ["active", "passive", "fault", "shutdown", "problem", "resolved"]
    command = ["/bin/sh", "-c", "echo $BASCULE_EVENT >${directory}/$BASCULE_NODE/hook-$BASCULE_GROUP"]`,
  verify(site) {
    for (const { group } of site.visitors) {
      for (const server of site.servers) {
        const event = textOf(`${server.directory}/hook-${group}`).trim();
        const message = `the last hook of ${group} on ${server.name} was "${event}"`;
        assert.equal(event === "active", server === site.active(group), message);
      }
    }
  },
};

/** A webhook whose receiver can fail. */
export const notifications: Feature = {
  configure({ directory, report }) {
    const { addr } = Deno.serve({ hostname: OBSERVER, port: 0, onListen() {} }, () => {
      if (textOf(`${directory}/broken-webhook`)) return new Response("", { status: 503 });
      report.count("notifications");
      return new Response("");
    });
    return `[notify.channels.receiver]\nkind = "webhook"\nurl = "http://${OBSERVER}:${addr.port}/"`;
  },
  actions: {
    "notify-test": { begin: ({ bascule }) => bascule("notify test") },
    "webhook-failure": {
      holds: () => ["webhook"],
      begin: ({ site }) => flag(`${site.directory}/broken-webhook`),
    },
  },
};

/** The rotation of the cluster key over ssh. */
export const keys: Feature = {
  actions: {
    "rotate-key": { holds: () => ["key"], begin: ({ bascule }) => bascule("config rotate-key") },
  },
};

/** A UPS for each server. Only `action = "wait"` is safe on the machine that runs the test. */
export const power: Feature = {
  configure(site) {
    const entries = site.servers.map(({ name, directory }) => {
      const upsd = new MockUpsd(OBSERVER);
      site.repeat(500, () => {
        const status = textOf(`${directory}/broken-mains`) ? "OB DISCHRG" : "OL";
        const charge = status === "OL" && textOf(`${directory}/broken-battery`) ? "10" : "90";
        upsd.variables = { "ups.status": status, "battery.charge": charge };
      });
      return `ups.${name} = "rack@${OBSERVER}:${upsd.port}"`;
    });
    return `[power]
      action = "wait"
      move_after = ${site.deadtimes(1)}
      unreachable_timeout = "10m"
      ${entries.join("\n")}`;
  },
  actions: {
    "low-battery": {
      holds: ({ server }) => [`mains of ${server.name}`],
      begin: ({ server }) => flag(`${server.directory}/broken-battery`),
    },
    "on-battery": {
      holds: ({ server }) => [`mains of ${server.name}`],
      begin: ({ server }) => flag(`${server.directory}/broken-mains`),
    },
  },
};
