/** Installs and starts the cluster of a soak test. */
import assert from "node:assert/strict";
import { shellLine } from "../../src/base/quote.ts";
import { must } from "../e2e/network.ts";
import { withOwnFiles } from "../e2e/own_files.ts";
import { sh } from "../shell.ts";
import { FEATURES } from "./features/table.ts";
import { distribute } from "./features/toml.ts";
import { textOf } from "./files.ts";
import { installAgent, installSshd } from "./host/units.ts";
import type { Machine } from "./machine.ts";
import { OBSERVER, type Site } from "./site.ts";

/** Configures all features, and starts the agents and the clients. */
export async function install(site: Site): Promise<void> {
  await installSystems(site);
  await Deno.mkdir(`${site.directory}/traces`);
  await Promise.all(site.servers.map((server) => server.mountDisk()));
  const tables = [];
  for (const feature of FEATURES) tables.push(await feature.configure?.(site) ?? "");
  distribute(site, `${tables.join("\n").replace(/^ +/gm, "")}\n`);
  await Promise.all(site.machines.map((machine) => machine.powerOn(false)));
  await Promise.all(site.servers.map(async ({ node }) => {
    for (const name of site.volumes) await must(node.command("volume", "create", name));
  }));
  for (const feature of FEATURES) await feature.prepare?.(site);
  await startAgents(site);
  for (const client of site.clients) site.repeat(200, () => client.step());
}

/** Starts the agents, and keeps the status of each machine current. */
export async function startAgents(site: Site): Promise<void> {
  for (const machine of site.machines) {
    await machine.start();
    pollStatus(site, machine);
  }
}

/** Installs the system, the agent and sshd of every node. */
export async function installSystems(site: Site): Promise<void> {
  const { machines, directory, settings } = site;
  await joinNetwork(site);
  await withOwnFiles(site.cluster);
  const ssh = `${directory}/ssh_config`;
  for (const machine of machines) {
    await machine.host.install(settings.root);
    if (!settings.routine) machine.host.removeUnits();
    machine.node.enter = machine.host.enter;
    machine.node.file = `${directory}/etc/bascule.toml`;
    installAgent(machine);
    // ssh uses the first value of each option.
    Deno.writeTextFileSync(
      ssh,
      `${installSshd(machine, `${directory}/sshd_config`)}Host *\n${textOf(ssh)}`,
    );
    installCommands(site, machine);
  }
}

/** Connects this process to the client network. */
async function joinNetwork({ directory, cluster: { network } }: Site): Promise<void> {
  assert.deepEqual(Deno.networkInterfaces(), [], "the test needs an empty network namespace");
  // Lower tcp_orphan_retries, or a write that a client has abandoned could arrive minutes later.
  await sh(
    directory,
    `ip link add eth0 type veth peer name observer netns ${network.namespace("switch")}
    ip -n ${network.namespace("switch")} link set observer master lan0 up
    ip address add ${OBSERVER}/24 dev eth0; ip link set eth0 up; ip link set lo up
    echo 1 >/proc/sys/net/ipv4/tcp_orphan_retries`,
  );
}

/** Provides `bascule` and `scp`, so that remedies can be run as they are printed. */
function installCommands(site: Site, { node, directory }: Machine): void {
  const ssh = `${site.directory}/ssh_config`;
  const [program, ...options] = node.command().slice(node.enter.length);
  const scripts = {
    bascule: `case "$*" in apply*|*--copy*|*rotate-key*) set -- "$@" --ssh-config ${ssh};; esac
      exec ${shellLine(program!)} "$@" ${shellLine(...options)}`,
    scp: `exec /usr/bin/scp -O -F ${ssh} "$@"`,
  };
  Deno.mkdirSync(`${directory}/bin`);
  for (const [name, text] of Object.entries(scripts)) {
    Deno.writeTextFileSync(`${directory}/bin/${name}`, `#!/bin/sh\n${text}\n`, { mode: 0o755 });
  }
}

function pollStatus(site: Site, machine: Machine): void {
  let previous = "";
  site.repeat(1000, async () => {
    machine.status = await machine.ask();
    const { verdict = "nothing", problems = [] } = machine.status?.health ?? {};
    const line = [verdict, ...problems.map(({ id }) => id)].join(" ");
    if (line !== previous) site.report.log(`${machine.name} reports ${previous = line}`);
  });
}
