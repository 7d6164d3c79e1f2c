/** Finds the prerequisites of a configuration that are missing on the local machine. */
import { isDemoMachine } from "../../os/demo_machine.ts";
import { serialDeviceProblem } from "../../agent/links/serial_link.ts";
import { blockedPorts, peerConnections } from "./platform/firewalld.ts";
import { targetOf } from "../../agent/notify/http.ts";
import { takenExport, takenPorts } from "../../agent/network/taken_ports.ts";
import { unknownOwners } from "../../agent/volumes/export_access.ts";
import { whyNoNbdModule } from "../../resource/host/nbd_module.ts";
import { NO_DEVICE } from "../../agent/fencing/watchdog.ts";
import { errorMessage } from "../../base/errors.ts";
import {
  type Config,
  devicesOf,
  type NodeConfig,
  type ResourceConfig,
} from "../../config/types.ts";
import { findingsOf, missingAddresses, unitFindings } from "../../resource/host/findings.ts";
import { scriptsIn, scriptsOf } from "../../resource/host/named_files.ts";
import { exposureOf } from "./disk_exposure.ts";
import { agentProblems, exposedFiles, methodProblems } from "./fence_agents.ts";
import { runsHook } from "../../config/hook_types.ts";
import { checksOn } from "../../config/constraints/check_results.ts";
import { findAccount } from "../../resource/process/account.ts";
import { missingCheckPrerequisite } from "../../resource/host/check_needs.ts";
import { volumesServedOn } from "../../config/constraints/shared.ts";
import { hasSocket, statusIfRunning } from "../../api/client.ts";
import { systemProgramFindings } from "./system_programs.ts";
import { secretFindings } from "../../backup/secrets.ts";
import { platformFindings } from "./platform/platform.ts";
import { missingPrivileges } from "../witness_account/privileges.ts";
import { providersOf } from "../../resource/preflight.ts";
import { runsPrograms } from "../../config/constraints/kind_traits.ts";
import { boundAddressOf } from "../../config/constraints/link_addresses.ts";
import { isTcpPortTaken } from "../../os/net/sockets.ts";

/** The changes that `bascule apply` is about to make. Checks that depend on them are left out. */
export interface Planned {
  /** The files that it writes, and the directories that it creates. */
  readonly paths: readonly string[];
  readonly disables: readonly string[];
  /** The ids of the addresses, mounts and volumes that it takes from the operating system. */
  readonly takes?: readonly string[];
  /** The groups for which it creates accounts, installs packages or copies files. */
  readonly prepares?: readonly string[];
}

const NO_PLAN: Planned = { paths: [], disables: [] };

function awaits({ paths }: Planned, ...needed: (string | undefined)[]): boolean {
  return needed.some((path) => path !== undefined && paths.includes(path));
}

/** One message for each problem. `node` is the local node; undefined if this host is not a node. */
export async function hostFindings(
  config: Config,
  node: NodeConfig | undefined,
  planned: Planned = NO_PLAN,
): Promise<string[]> {
  const anywhere = await programs(config, node?.name ?? Deno.hostname(), planned);
  // The addresses and ports of such a node belong to the relays of the demo.
  if (isDemoMachine()) return anywhere;
  if (node === undefined) {
    const text =
      `this host, ${Deno.hostname()}, is not a node in the configuration file, so disks, ` +
      "addresses and services were not checked. If it is a node, specify its name with --node";
    return [...anywhere, text];
  }
  return [
    ...anywhere,
    ...addresses(config, node),
    ...(hasSocket(config.paths.runtime)
      ? await takenBesideAgent(config, node.name)
      : await takenPorts(config, node)),
    ...await platformFindings(config, node),
    ...await equipment(config, node, planned),
    ...await services(config, node.name, planned),
  ];
}

/**
 * The findings that concern neither a resource nor a port. The agent reports its ports itself, and a
 * test could take one away from it.
 */
export async function machineFindings(config: Config, node: NodeConfig): Promise<string[]> {
  return [
    ...missingPrivileges(config, node),
    ...await programs(config, node.name, NO_PLAN),
    ...addresses(config, node),
    ...await blockedPorts(peerConnections(config, node.name), node.name),
    ...await equipment(config, node, NO_PLAN),
  ];
}

async function programs(config: Config, host: string, planned: Planned): Promise<string[]> {
  return [
    ...await fencePrograms(config, host, planned),
    ...alertProgram(config, host, planned),
    ...hookPrograms(config, host, planned),
  ];
}

async function equipment(config: Config, node: NodeConfig, planned: Planned): Promise<string[]> {
  const own = config.volumes.filter(({ replicas }) =>
    replicas.some((one) => one.node === node.name)
  );
  // The new packages and accounts may include sendmail, or the program or the user of a check.
  const isPrepared = !planned.prepares?.length;
  return [
    ...isPrepared ? await unknownOwners(volumesServedOn(config, node.name)) : [],
    ...disks(config, node.name, planned),
    ...(await Promise.all(
      own.filter(({ name }) => !planned.takes?.includes(`volume:${name}`)).map((volume) =>
        exposureOf(volume, node.name)
      ),
    )).flat(),
    ...own.filter(({ backup }) => !awaits(planned, backup?.keyFile, backup?.credentialsFile))
      .flatMap((volume) => secretFindings(volume, node.name)),
    ...kernelDevices(config, node.name),
    ...await systemProgramFindings(config, node.name),
    ...serialLines(node),
    ...watchdogDevice(config, node.name),
    ...isPrepared ? await channels(config, node.name) : [],
    ...isPrepared ? await checksAndHooks(config, node.name, planned) : [],
  ];
}

/**
 * Reports port conflicts while the agent is running. The agent holds all of its ports itself,
 * except for the export ports of its Secondaries.
 */
async function takenBesideAgent({ paths, volumes }: Config, node: string): Promise<string[]> {
  const states = (await statusIfRunning(paths.runtime))?.volumes ?? [];
  const mayListen = (volume: string) =>
    states.find(({ name }) => name === volume)?.role !== "Secondary";
  // The file may already have replaced the port on which the running replica has failed.
  const isStillTaken = (volume: string) =>
    volumes.filter(({ name }) => name === volume).flatMap(({ replicas, export: { tcp } }) => [
      ...replicas.filter((each) => each.node === node).flatMap((own) => [own, ...own.more ?? []]),
      ...tcp ? [tcp] : [],
    ]).some(({ host, port }) => isTcpPortTaken(host, port));
  const found = await Promise.all(
    states.map(({ name, failure, failureCause }) =>
      failureCause === "port-taken" && isStillTaken(name)
        ? `volumes.${name}: ${failure}`
        : takenExport(volumes, name, mayListen)
    ),
  );
  return found.filter((each) => each !== null);
}

/** Reports the node's heartbeat and replication addresses that no local interface has. */
function addresses({ volumes }: Config, { name, links }: NodeConfig): string[] {
  const wanted = new Map<string, string>();
  for (const [index, link] of links.entries()) {
    const host = boundAddressOf(link);
    if (host !== null) wanted.set(host, `nodes.${name}.links[${index}]`);
  }
  for (const volume of volumes) {
    const replica = volume.replicas.find((one) => one.node === name);
    for (const { host } of replica === undefined ? [] : [replica, ...replica.more ?? []]) {
      if (!wanted.has(host)) wanted.set(host, `volumes.${volume.name}.replicas.${name}`);
    }
  }
  return missingAddresses([...wanted.keys()]).map((host) =>
    `${wanted.get(host)}: no interface on ${name} has the address ${host}. ` +
    "Bring the interface up, or correct the address"
  );
}

/** Reports missing block devices, and backing files whose directory is missing. */
function disks({ volumes }: Config, node: string, planned: Planned): string[] {
  return volumes.flatMap(({ name, replicas }) => {
    const replica = replicas.find((one) => one.node === node);
    if (replica === undefined) return [];
    const { disk, metaDisk } = replica;
    return [disk, ...(metaDisk === "internal" ? [] : [metaDisk])].flatMap((path) => {
      // "volume create" creates a backing file, so only its directory has to exist.
      const needed = path.startsWith("/dev/") ? path : path.slice(0, path.lastIndexOf("/")) || "/";
      return isMissing(needed) && !awaits(planned, needed)
        ? [`volumes.${name}.replicas.${node}: ${needed} does not exist on ${node}`]
        : [];
    });
  });
}

function isMissing(path: string): boolean {
  try {
    Deno.statSync(path);
    return false;
  } catch (error) {
    return error instanceof Deno.errors.NotFound;
  }
}

/** Reports the prerequisites of checks and hooks that are missing on this node. */
async function checksAndHooks(config: Config, node: string, planned: Planned): Promise<string[]> {
  const found: string[] = [];
  for (const check of checksOn(config, node)) {
    if ("command" in check && awaits(planned, ...scriptsIn(check.command))) continue;
    const lack = await missingCheckPrerequisite(check, node);
    if (lack !== null) found.push(`checks.${check.name}: on ${node}, ${lack}`);
  }
  for (const hook of config.hooks ?? []) {
    if (hook.user === undefined || !runsHook(hook, node, config.groups)) continue;
    await findAccount(hook.user).catch(({ message }) =>
      found.push(`hooks.${hook.name}: on ${node}, ${message}`)
    );
  }
  return found;
}

/** Reports the prerequisites of resources that are missing on this node. */
async function services(config: Config, node: string, planned: Planned): Promise<string[]> {
  const found: string[] = [];
  for (const { name, candidates, resources } of config.groups) {
    if (!candidates.includes(node)) continue;
    const providers = providersOf(config.groups, name, node);
    for (const [index, resource] of resources.entries()) {
      if (awaits(planned, ...pathsOf(resource, planned)) || planned.takes?.includes(resource.id)) {
        continue;
      }
      if (planned.prepares?.includes(name) && runsPrograms(resource)) continue;
      const texts = resource.kind === "systemd" && planned.disables.length > 0
        ? await unitFindings(resource, planned.disables)
        : await findingsOf(resource, resources.slice(0, index), node, config, providers);
      for (const text of texts) {
        found.push(`groups.${name}: ${resource.id}: on ${node}, ${text}`);
      }
    }
  }
  return found;
}

/** A Heartbeat script is searched for, so its path is unknown until it has been copied. */
function pathsOf(resource: ResourceConfig, { paths }: Planned): string[] {
  if (resource.kind === "mount") return [resource.path];
  const searched = paths.filter((path) =>
    resource.kind === "heartbeat" && path.endsWith(`/${resource.script}`)
  );
  return [...scriptsOf(resource), ...searched];
}

/** Reports a missing nbd kernel module if a volume on this node needs a block device. */
function kernelDevices(config: Config, node: string): string[] {
  const here = volumesServedOn(config, node).find(({ device }) => device !== undefined);
  const missing = here === undefined ? null : whyNoNbdModule();
  return missing === null ? [] : [`the device of volume ${here!.name}: ${missing}`];
}

/** Reports the node's serial links whose devices cannot be used for heartbeats. */
function serialLines({ links }: NodeConfig): string[] {
  return links.flatMap((link) => {
    const reason = "device" in link ? serialDeviceProblem(link.device) : null;
    return reason === null ? [] : [`link ${link.address}: ${reason}`];
  });
}

/** Reports a required watchdog device that is missing. It is not opened, as that would arm it. */
function watchdogDevice({ cluster: { watchdog }, groups }: Config, node: string): string[] {
  if (watchdog === undefined || !groups.some(({ candidates }) => candidates.includes(node))) {
    return [];
  }
  const { device } = watchdog;
  return isMissing(device)
    ? [`cluster.watchdog: ${device} does not exist on ${node}; ${NO_DEVICE}`]
    : [];
}

/** Reports fence methods that `host` could not use. A witness never fences. */
async function fencePrograms({ nodes }: Config, host: string, planned: Planned): Promise<string[]> {
  if (nodes.some(({ name, witness }) => name === host && witness)) return [];
  const findings = nodes.flatMap(({ name, fence }) =>
    fence.flatMap(devicesOf).map(async (device) => {
      const program = "agent" in device ? device.agent : device.command[0]!;
      if (awaits(planned, program)) return [];
      const install = "agent" in device ? "the package fence-agents" : "the program and test it";
      const problems = !isProgram(program)
        ? [
          `${program} is missing or not executable on ${host}, so ${host} cannot use it to ` +
          `fence ${name}. Install ${install}`,
        ]
        : "agent" in device
        ? [...exposedFiles(device), ...await agentProblems(device, name)]
        : [];
      return problems.map((text) => `nodes.${name}.fence: ${text}`);
    })
  );
  const ofMethods = nodes.flatMap(({ name, fence }) =>
    methodProblems(fence).map((text) => `nodes.${name}.fence: ${text}`)
  );
  return [...ofMethods, ...(await Promise.all(findings)).flat()];
}

/** Reports an alert program that cannot be run on `host`. */
function alertProgram({ cluster: { alert } }: Config, host: string, planned: Planned): string[] {
  const program = alert?.command[0];
  return program === undefined || isProgram(program) || awaits(planned, program) ? [] : [
    `cluster.alert: ${program} is missing or not executable on ${host}, so ${host} cannot ` +
    "send alerts. Install the program",
  ];
}

/** Reports the hooks of `host` whose programs cannot be run. */
function hookPrograms({ hooks = [], groups }: Config, host: string, planned: Planned): string[] {
  return hooks.filter((hook) => runsHook(hook, host, groups) && !isProgram(hook.command[0]!))
    .filter(({ command }) => !awaits(planned, command[0]))
    .map(({ name, command }) =>
      `hooks.${name}: ${command[0]} is missing or not executable on ${host}. Install the program`
    );
}

/** Reports the programs and files that the notification channels of `node` are missing. */
async function channels({ notify }: Config, node: string): Promise<string[]> {
  const found: string[] = [];
  for (const channel of notify?.channels ?? []) {
    if (channel.nodes?.includes(node) === false) continue;
    const add = (text: string) => found.push(`notify.channels.${channel.name}: ${text}`);
    if (channel.kind === "mail") {
      if (isProgram(channel.sendmail)) continue;
      add(
        `${channel.sendmail} is missing or not executable on ${node}, so ${node} cannot send ` +
          "mail. Install a mail transfer agent, such as Postfix or msmtp-mta",
      );
      continue;
    }
    try {
      await targetOf(channel);
      for (const path of [channel.urlFile ?? [], channel.tokenFile ?? []].flat()) {
        if (((await Deno.stat(path)).mode! & 0o007) === 0) continue;
        add(`every user on ${node} can access ${path}. Run "chmod 600 ${path}" on ${node}`);
      }
    } catch (error) {
      add(`${node} cannot use this channel: ${errorMessage(error)}`);
    }
  }
  return found;
}

function isProgram(path: string): boolean {
  try {
    const { isFile, mode } = Deno.statSync(path);
    return isFile && ((mode ?? 0) & 0o111) !== 0;
  } catch {
    // A file that cannot be examined cannot be executed either.
    return false;
  }
}
