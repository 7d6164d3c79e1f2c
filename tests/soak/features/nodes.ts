/** The nodes with their quorum mode, and the faults of machines and agents. */
import { flag, textOf } from "../files.ts";
import { type Machine, signal } from "../machine.ts";
import { OBSERVER, type Site } from "../site.ts";
import type { Action, Feature, Turn } from "../types.ts";

const holds = ({ machine }: Turn) => [`agent of ${machine.name}`];

/** Returns an action after which the agent stays down for a while. */
function outage(cause: (machine: Machine, site: Site) => Promise<unknown>): Action {
  return {
    endsAgent: true,
    needsRemedy: true,
    holds,
    async begin({ machine, site }) {
      await cause(machine, site);
      return () => machine.powerOn().then(() => machine.start());
    },
  };
}

/** Acts as a power switch that handles one request at a time. Returns the key `fence`. */
function powerSwitch(site: Site): string {
  site.repeat(200, async () => {
    for (const server of site.servers) {
      const by = textOf(`${server.directory}/fence`).trim();
      if (by === "") continue;
      if (site.machine(by).isOn) {
        site.report.log(`${by} fences ${server.name}`);
        site.report.count("fences");
        await server.powerOff();
      }
      await Deno.remove(`${server.directory}/fence`);
    }
  });
  const script = `cd ${site.directory}/$BASCULE_FENCE_NODE; test ! -e broken-fence; ` +
    "echo $BASCULE_NODE >fence; while [ -e fence ]; do sleep 0.1; done";
  return `fence = { command = ["/bin/sh", "-ec", "${script}"] }`;
}

/** The tables `cluster` and `nodes`. */
export const nodes: Feature = {
  configure(site) {
    const { settings: { mode }, cluster: { network } } = site;
    const fence = mode === "fencing" ? powerSwitch(site) : "";
    const tables = site.machines.map(({ name }) =>
      `[nodes.${name}]
      links = [${([0, 1] as const).map((n) => `"udp://${network.address(name, n)}:6940"`)}]
      ${name === "witness" ? "witness = true" : fence}`
    );
    return `[cluster]
      name = "soak"
      key_file = "${site.directory}/etc/key"
      quorum = "${mode}"
      keepalive = ${site.deadtimes(0.1)}
      deadtime = ${site.deadtimes(1)}
      initdead = ${site.deadtimes(3)}
      shrink_after = ${site.deadtimes(3)}
      ping = ["${OBSERVER}"]
      ${fence && `fence_delay = ${site.deadtimes(0.5)}`}
      ${tables.join("\n")}`;
  },
  actions: {
    "power-cut": outage((machine) => machine.powerOff()),
    "agent-kill": outage((machine) => machine.end("kill")),
    "agent-stop": outage(async (machine, site) => {
      const code = await machine.end("stop");
      // Accept exit code 143, because an agent that has only just started has no handler for
      // SIGTERM yet.
      if (code && code !== 143 && machine.isOn) {
        site.find("crashes", `the agent of ${machine.name} stopped with exit code ${code}`);
      }
    }),
    "agent-crash": {
      endsAgent: true,
      holds,
      begin: ({ machine }) => machine.end("kill").then(() => machine.start()),
    },
    "agent-restart": {
      endsAgent: true,
      holds,
      begin: ({ bascule }) => bascule("restart --disconnect"),
    },
    "agent-pause": {
      partitions: true,
      holds,
      begin({ machine }) {
        const send = (name: Deno.Signal) => machine.pid && signal(machine.pid, name);
        send("SIGSTOP");
        return () => send("SIGCONT");
      },
    },
    "fence-failure": {
      unforeseeable: true,
      holds: () => ["power switch"],
      begin: ({ server }) => flag(`${server.directory}/broken-fence`),
    },
  },
};
