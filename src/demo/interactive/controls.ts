/** The subcommands of `demo` in the shell of the interactive demo. */
import { VOLUME } from "../configuration.ts";
import type { Machine } from "./machine.ts";
import { LINKS, QUIET_BLOCK, type Site } from "./site.ts";

export function helpText({ dashboardUrl, webUrl }: Site): string {
  return `Dashboard:    ${dashboardUrl}
Web service:  ${webUrl}  (also in $WEB)

  bascule status         Show the cluster. Commands run on the node in the prompt.
  bascule explain        Show why the service runs where it does.
  on NODE COMMAND        Run a command on node1, node2 or witness. "on NODE" changes the prompt.
  demo power-off NODE    Cut the power.           Repair: demo power-on NODE
  demo unplug NODE       Pull both cables.        Repair: demo plug NODE
  demo unplug NODE 1     Pull only the cable of link 1, or of link 0.
  demo damage NODE       Corrupt a disk block.    Repair: bascule volume verify ${VOLUME}
  demo status            Show the machines, and let the client check its data.
  demo help              Show this text.
  exit                   End the demo and delete its files.

The demo uses no privileges, so it cannot show a virtual IP address, a mounted file system, fencing,
host checks, "bascule apply" or "bascule rehearse". A relay on loopback forwards the two addresses
above.`;
}

export function machineLine({ node, isOn, plugged, hasAgent }: Machine): string {
  const state = isOn ? `powered on, agent ${hasAgent ? "running" : "stopped"}` : "powered off";
  return `${node}: ${state}, ${plugged.length} of ${LINKS.length} cables plugged in`;
}

function requireAgent({ node, isOn, hasAgent }: Machine): void {
  if (hasAgent) return;
  const fix = isOn ? `on ${node} systemctl start bascule` : `demo power-on ${node}`;
  throw new Error(`the agent on ${node} is not running. Run "${fix}"`);
}

type Control = (machine: Machine, links: readonly number[]) => string | Promise<string>;

/** Each returns the text to print. The script `systemctl` uses those that begin with `agent-`. */
export const CONTROLS: Readonly<Record<string, Control>> = {
  async "power-off"(machine) {
    if (!machine.isOn) return `${machine.node} is already powered off.`;
    await machine.powerOff();
    return `${machine.node} has lost its power. Other nodes notice that after a few seconds.\n` +
      `To restore it, run "demo power-on ${machine.node}".`;
  },
  async "power-on"(machine) {
    if (machine.isOn) return `Nothing has changed. ${machineLine(machine)}`;
    machine.powerOn();
    await machine.startAgent();
    return machineLine(machine);
  },
  unplug(machine, links) {
    machine.plug(machine.plugged.filter((link) => !links.includes(link)));
    return `${machineLine(machine)}\nTo reconnect it, run "demo plug ${machine.node}".`;
  },
  plug(machine, links) {
    machine.plug([...new Set([...machine.plugged, ...links])]);
    return machineLine(machine);
  },
  damage(machine) {
    if (machine.node === "witness") throw new Error("the witness has no disk. Use node1 or node2");
    requireAgent(machine);
    machine.damageDisk();
    return `Block ${QUIET_BLOCK} on the disk of ${machine.node} now holds random bytes. The damage ` +
      `is silent until a scrub reads it.\nRun "bascule volume verify ${VOLUME}" on the active node.`;
  },
  async "agent-start"(machine) {
    const { node, hasAgent, plugged } = machine;
    await machine.startAgent();
    const done = `The agent on ${node} ${hasAgent ? "is already running" : "has started"}.`;
    if (plugged.length === 0) return `${done} Its cables are unplugged. Run "demo plug ${node}".`;
    return hasAgent ? `${done} For a different node, run "on NODE systemctl start bascule".` : done;
  },
  async "agent-stop"(machine) {
    await machine.stopAgent();
    return `The agent on ${machine.node} is stopped.`;
  },
  async "agent-restart"(machine) {
    await machine.stopAgent();
    await machine.startAgent();
    return `The agent on ${machine.node} has restarted.`;
  },
  "agent-reload"(machine) {
    requireAgent(machine);
    machine.reloadAgent();
    return `The agent on ${machine.node} rereads its configuration file.`;
  },
  "agent-status": machineLine,
};
