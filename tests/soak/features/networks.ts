/** The faults of cables, switches and firewalls. */
import { must } from "../../e2e/network.ts";
import type { Machine } from "../machine.ts";
import type { Action, Feature, Turn, Undo } from "../types.ts";

/**
 * Returns the lock that a cable fault holds. A pair has one lock for both networks, because
 * simultaneous faults would add up to a partition.
 */
function holdsCable({ site, machine }: Turn, cable: number): string[] {
  return [site.settings.mode === "majority" ? `cable ${cable} of ${machine.name}` : "networks"];
}

function pull(...cables: (0 | 1)[]): Action {
  return {
    holds: (turn) => cables.flatMap((cable) => holdsCable(turn, cable)),
    async begin({ machine }) {
      const plug = (isIn: boolean) => Promise.all(cables.map((it) => machine.plug(it, isIn)));
      await plug(false);
      return () => plug(true);
    },
  };
}

/** Applies nftables rules to the packets that a machine receives and sends. */
async function filter({ site }: Turn, on: Machine, input: string, output = ""): Promise<Undo> {
  const table = `table ip fault${crypto.randomUUID().slice(0, 8)}`;
  const nft = (text: string) => must(site.cluster.network.on(on.name, ["nft", text]));
  const chains = Object.entries({ input, output }).map(([hook, rule]) =>
    `chain ${hook} { type filter hook ${hook} priority 0\n${rule}\n}\n`
  );
  site.report.log(`firewall of ${on.name}: input "${input}", output "${output}"`);
  await nft(`${table} {\n${chains.join("")}}`);
  return () => nft(`delete ${table}`);
}

/** Returns the addresses of one other node or of all of them, as an nftables set. */
function peers({ site, machine, random }: Turn): string {
  const others = site.machines.filter((other) => other !== machine);
  const addresses = (random.is(0.5) ? others : [random.pick(others)]).flatMap(({ name }) =>
    ([0, 1] as const).map((n) => site.cluster.network.address(name, n))
  );
  return `{ ${addresses} }`;
}

/** The two networks. */
export const networks: Feature = {
  actions: {
    "client-cable": pull(0),
    "replication-cable": pull(1),
    "both-cables": { ...pull(0, 1), partitions: true },
    "switch-port": {
      holds: (turn) => holdsCable(turn, 0),
      async begin({ site, machine }) {
        const port = ["ip", "link", "set", `${machine.name}-0`];
        const set = (...how: string[]) =>
          must(site.cluster.network.on("switch", [...port, ...how]));
        await set("nomaster");
        return () => set("master", "lan0");
      },
    },
    "partition": {
      partitions: true,
      begin(turn) {
        const set = peers(turn);
        return filter(turn, turn.machine, `ip saddr ${set} drop`, `ip daddr ${set} drop`);
      },
    },
    "one-way": {
      partitions: true,
      begin: (turn) => filter(turn, turn.machine, `ip saddr ${peers(turn)} drop`),
    },
    "packet-loss": {
      holds: (turn) => holdsCable(turn, 1),
      unforeseeable: true,
      begin(turn) {
        const percent = turn.random.pick([10, 30, 60]);
        return filter(turn, turn.machine, `iif eth1 numgen random mod 100 < ${percent} drop`);
      },
    },
    "replication-firewall": {
      begin(turn) {
        const rule = `tcp dport 7000-7099 ${turn.random.pick(["drop", "reject with tcp reset"])}`;
        return filter(turn, turn.server, `iif != lo ${rule}`, `oif != lo ${rule}`);
      },
    },
  },
};
