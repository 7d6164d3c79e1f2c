/** Installs the Debian machines of the routine mode: two servers, a witness and a client. */
import { VIRTUAL_ADDRESS } from "../../e2e/cluster.ts";
import { must } from "../../e2e/network.ts";
import { Node } from "../../e2e/node.ts";
import { sh } from "../../shell.ts";
import { distribute } from "../features/toml.ts";
import { textOf } from "../files.ts";
import type { Host } from "../host/host.ts";
import { installSshd } from "../host/units.ts";
import { installSystems, startAgents } from "../install.ts";
import { Machine } from "../machine.ts";
import type { Site } from "../site.ts";
import {
  BYSTANDERS,
  configureServices,
  DAEMONS,
  disableServices,
  firewall,
  seed,
} from "./services.ts";

/** The path of the executable on every node. */
export const INSTALLED = "/usr/local/bin/bascule";
/** The interval of scheduled backups, in milliseconds. */
const BACKUP_INTERVAL = 60_000;
/** A request may wait this long for the disks, in milliseconds. */
export const REQUEST_TIMEOUT = 90_000;
/** The requests that each disk completes in a second, like a hard disk. */
const DISK_RATE = 150;
const SIZE_MIB = 256;

function script({ enter }: Host, text: string): Promise<string> {
  return must([...enter, "sh", "-ec", `cd /; export LC_ALL=C.UTF-8; ${text}`], 300_000);
}

/** The replication timeout is shorter than by default, so that a checkpoint outlasts it. */
function configuration(site: Site, webhook: string): string {
  const { directory, cluster: { network } } = site;
  const nodes = site.machines.map(({ name }) =>
    `[nodes.${name}]
    links = [${([0, 1] as const).map((n) => `"udp://${network.address(name, n)}:6940"`)}]
    witness = ${name === "witness"}`
  );
  const replicas = site.servers.map(({ name, disk, directory }) =>
    `replicas.${name} = { disk = "${disk}/data.img", store = "${directory}/data.store", ` +
    `address = "${network.address(name, 1)}:6941" }`
  );
  const services = DAEMONS.map(({ unit, scheme }) =>
    `{ kind = "systemd", unit = "${unit}", health = "${scheme}://${VIRTUAL_ADDRESS}" }`
  );
  return `[cluster]
    name = "routine"
    key_file = "${directory}/etc/key"
    keepalive = ${site.deadtimes(0.1)}
    deadtime = ${site.deadtimes(1)}
    ${nodes.join("\n")}
    [notify.channels.receiver]
    kind = "webhook"
    url = "${webhook}"
    [volumes.data]
    size = "${SIZE_MIB}MiB"
    timeout = ${site.deadtimes(1)}
    snapshots = { size = "${SIZE_MIB}MiB" }
    backup = { to = "${directory}/backups", every = "${BACKUP_INTERVAL}ms", keep = 3 }
    ${replicas.join("\n")}
    [groups.web]
    endpoint = "postgresql://bascule@${VIRTUAL_ADDRESS}/postgres"
    resources = ["volume:data",
      { kind = "mount", path = "/srv", device = "/dev/data", type = "ext4" },
      ${services}, "ip:${VIRTUAL_ADDRESS}/24"]
    `.replace(/^ +/gm, "");
}

function configureSystem(site: Site, { host }: Machine): void {
  const { network } = site.cluster;
  const names = [...site.machines.map(({ name }) => name), "client"];
  const hosts = names.map((name) => `${network.address(name, 0)} ${name}`);
  host.write("/etc/hosts", ["127.0.0.1 localhost", ...hosts].join("\n"));
  disableServices(host);
}

async function installNode(site: Site, machine: Machine): Promise<void> {
  const { host, node } = machine;
  const isServer = site.servers.includes(machine);
  configureSystem(site, machine);
  // Unlike in the other tests, the agents inspect their machines, because that can cause alerts.
  host.edit("sed -i /BASCULE_INSPECTION/d /etc/systemd/system/bascule.service.d/soak.conf");
  if (isServer) {
    configureServices(machine);
    await machine.mountDisk(2 * SIZE_MIB);
    // The stand-in for the NBD driver must not give up during a long flush.
    host.device = { volume: "data", bytes: SIZE_MIB << 20, deadtime: REQUEST_TIMEOUT / 3 };
  }
  await machine.powerOn(false);
  const services = ["from 10.88.1.0/24 to any port 6941 proto tcp", "80/tcp", "5432/tcp", "53"];
  await script(
    host,
    `install ${site.directory}/bascule ${INSTALLED}; systemctl --quiet enable bascule
    ${firewall("OpenSSH", "6940/udp", ...isServer ? services : [])}`,
  );
  if (!isServer) return;
  const isFirst = machine === site.servers[0];
  if (isFirst) {
    const format = `mkfs.ext4 -qb4096 -E lazy_itable_init=0 -d /seed ${machine.disk}/data.img`;
    await script(host, `${seed(host)}; ${format} ${SIZE_MIB}M`);
  }
  await must(node.command("volume", "create", "data", ...isFirst ? ["--keep-data"] : []));
}

/** The clients write the outcomes of their requests to the file `requests` of the site. */
async function installClient(site: Site): Promise<Host> {
  const { directory, cluster: { network }, settings } = site;
  const node = new Node("client", network, INSTALLED);
  const machine = new Machine(node, network, `${site.cgroup}/client`, settings.deadtime);
  const { host } = machine;
  await sh(directory, "mkdir client/etc; : >requests");
  await host.install(settings.root);
  installSshd(machine, `${directory}/sshd_config`);
  configureSystem(site, machine);
  host.write(
    "/etc/systemd/system/clients.service",
    `[Service]
    ExecStart=/usr/bin/python3 ${import.meta.dirname}/clients.py ${VIRTUAL_ADDRESS} ${
      REQUEST_TIMEOUT / 1000
    }
    StandardOutput=append:${directory}/requests
    StandardError=journal`,
  );
  await host.boot();
  site.cleanup.defer(() => host.cutPower());
  await script(host, firewall());
  return host;
}

/** Slows the disks down, and starts the bystanders and the clients. */
export async function startLoad({ servers }: Site, client: Host): Promise<void> {
  for (const { device, host } of servers) {
    device.requestsPerSecond = DISK_RATE;
    await script(host, `systemctl start ${Object.keys(BYSTANDERS).join(" ")}`);
  }
  await script(client, "systemctl start clients");
}

/**
 * Installs all machines, and starts the agents. Returns the system of the clients.
 *
 * @param listen starts the receiver of alerts once the network exists, and returns its URL
 */
export async function installMachines(site: Site, listen: () => string): Promise<Host> {
  const { directory, machines } = site;
  const { executable } = site.settings.routine!;
  for (const { node } of machines) node.executable = INSTALLED;
  await installSystems(site);
  await Deno.copyFile(executable, `${directory}/bascule`);
  await Deno.mkdir(`${directory}/backups`);
  const sshd = `${directory}/sshd_config`;
  Deno.writeTextFileSync(sshd, textOf(sshd).replace(/PATH=[^:]*/, "PATH=/usr/local/bin"));
  distribute(site, configuration(site, listen()));
  await Promise.all(machines.map((machine) => installNode(site, machine)));
  const client = await installClient(site);
  await startAgents(site);
  return client;
}
