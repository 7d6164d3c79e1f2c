/** The table of the checks of a machine. `src/resource/host/host_check.ts` defines its rows. */
import { NO_DEVICE } from "../../agent/fencing/watchdog.ts";
import { moduleCheck, ownerCheck } from "../../agent/groups/start_checks.ts";
import { serialDeviceProblem } from "../../agent/links/serial_link.ts";
import { takenExport, takenPorts } from "../../agent/network/taken_ports.ts";
import { targetOf } from "../../agent/notify/http.ts";
import { hasSocket, statusIfRunning } from "../../api/client.ts";
import { secretFindings } from "../../backup/secrets.ts";
import { errorMessage } from "../../base/errors.ts";
import { checksOn } from "../../config/constraints/check_results.ts";
import { boundAddressOf } from "../../config/constraints/link_addresses.ts";
import { volumesServedOn } from "../../config/constraints/shared.ts";
import { runsHook } from "../../config/hook_types.ts";
import { type Config, devicesOf, type NodeConfig } from "../../config/types.ts";
import { isDemoMachine } from "../../os/demo_machine.ts";
import { isTcpPortTaken } from "../../os/net/sockets.ts";
import { missingCheckPrerequisite } from "../../resource/host/check_needs.ts";
import { missingAddresses } from "../../resource/host/findings.ts";
import {
  type CheckResult,
  type HostCheck,
  type Needs,
  ON_REQUEST,
  orRejection,
  REPEATED,
  runChecks,
} from "../../resource/host/host_check.ts";
import { scriptsIn } from "../../resource/host/named_files.ts";
import { resourceChecks } from "../../resource/host/resource_checks.ts";
import { providersOf } from "../../resource/preflight.ts";
import { findAccount } from "../../resource/process/account.ts";
import { exposureOf } from "./disk_exposure.ts";
import { agentProblems, exposedFiles, methodProblems } from "./fence_agents.ts";
import { homeChecks } from "./local_homes.ts";
import { blockedPorts, peerConnections } from "./platform/firewalld.ts";
import { ownInstances, platformWarnings } from "./platform/platform.ts";
import { systemProgramFindings } from "./system_programs.ts";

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

/** The rows for `node`, this machine. With `isInBackground`, a busy machine is given more time. */
export function hostChecks(config: Config, node: NodeConfig, isInBackground = false): HostCheck[] {
  const { name } = node;
  const served = volumesServedOn(config, name);
  const ports = () =>
    hasSocket(config.paths.runtime) ? takenBesideAgent(config, name) : takenPorts(config, node);
  const advice = { command: "advice", inspection: "advice" } as const;
  return [
    ...programChecks(config, name),
    row("the addresses", () => addresses(config, node)),
    // The agent reports its ports itself, and a test could take one away from it.
    { ...row("the ports", ports), places: ON_REQUEST },
    { ...row("the witness instances", () => ownInstances(config, name)), places: ON_REQUEST },
    row("the firewall", () => blockedPorts(peerConnections(config, name), name)),
    ownerCheck(served),
    ...replicaChecks(config, name),
    moduleCheck(served),
    row("the system's programs", () => systemProgramFindings(config, name)),
    row("the serial links", () => serialLines(node)),
    row("the watchdog", () => watchdogDevice(config, name)),
    // New packages and accounts may include sendmail, or the program or the user of a check.
    row("the notification channels", () => channels(config, name), { software: true }),
    ...accountChecks(config, name),
    ...config.groups.filter(({ candidates }) => candidates.includes(name)).flatMap((group) => {
      const about = (id: string) => `groups.${group.name}: ${id}: on ${name}, `;
      const providers = providersOf(config.groups, group.name, name);
      const known = { config, group: group.name, providers, about, isInBackground };
      return group.resources.flatMap((resource, index, all) =>
        resourceChecks(resource, all.slice(0, index), name, known)
      );
    }),
    ...homeChecks(config, name),
    { ...row("the platform", () => platformWarnings(config, node)), places: advice },
  ];
}

/**
 * Runs the checks of a command. `node` is undefined if this host is not a node. The rows that only give
 * advice are slow, so they run only `withAdvice`.
 */
export async function checkHost(
  config: Config,
  node: NodeConfig | undefined,
  { planned = NO_PLAN, withAdvice = false }: { planned?: Planned; withAdvice?: boolean } = {},
): Promise<CheckResult[]> {
  const checks = checksOfCommand(config, node).filter(({ places, needs = {} }) =>
    (withAdvice || places.command !== "advice") && !isPostponed(needs, planned)
  );
  const results = await Array.fromAsync(runChecks(checks, "command"));
  return results.filter(({ enabledUnit = "" }) => !planned.disables.includes(enabledUnit));
}

function checksOfCommand(config: Config, node: NodeConfig | undefined): HostCheck[] {
  const host = node?.name ?? Deno.hostname();
  // The addresses and ports of such a node belong to the relays of the demo.
  if (isDemoMachine()) return programChecks(config, host);
  if (node !== undefined) return hostChecks(config, node);
  const text = `this host, ${host}, is not a node in the configuration file, so disks, ` +
    "addresses and services were not checked. If it is a node, specify its name with --node";
  return [...programChecks(config, host), row("the host name", () => [text])];
}

function isPostponed({ paths = [], resource, software }: Needs, planned: Planned): boolean {
  const { takes = [], prepares = [] } = planned;
  // A program without a directory is searched for.
  const isWritten = (needed: string | undefined) =>
    planned.paths.some((path) => path === needed || path.endsWith(`/${needed}`));
  return paths.some(isWritten) || takes.some((id) => id === resource) ||
    prepares.some((group) => software === true || software === group);
}

function row(name: string, run: HostCheck["run"], needs: Needs = {}): HostCheck {
  return { name, places: REPEATED, needs, run };
}

/** The rows for programs, which can also be checked on a host that is not a node. */
function programChecks(config: Config, host: string): HostCheck[] {
  const { cluster: { alert }, hooks = [], groups } = config;
  const installed = (key: string, program: string, consequence = "") => {
    const text = `${key}: ${program} is missing or not executable on ${host}${consequence}. ` +
      "Install the program";
    return row(key, () => isProgram(program) ? [] : [text], { paths: [program] });
  };
  const silence = `, so ${host} cannot send alerts`;
  return [
    ...fenceChecks(config, host),
    ...alert ? [installed("cluster.alert", alert.command[0]!, silence)] : [],
    ...hooks.filter((hook) => runsHook(hook, host, groups))
      .map(({ name, command }) => installed(`hooks.${name}`, command[0]!)),
  ];
}

function replicaChecks({ volumes }: Config, node: string): HostCheck[] {
  return volumes.flatMap((volume) => {
    const { name, replicas, backup } = volume;
    const replica = replicas.find((one) => one.node === node);
    if (replica === undefined) return [];
    const { disk, metaDisk } = replica;
    const disks = [disk, ...(metaDisk === "internal" ? [] : [metaDisk])].map((path) => {
      // "volume create" creates a backing file, so only its directory has to exist.
      const needed = path.startsWith("/dev/") ? path : path.slice(0, path.lastIndexOf("/")) || "/";
      const text = `volumes.${name}.replicas.${node}: ${needed} does not exist on ${node}`;
      return row(path, () => isMissing(needed) ? [text] : [], { paths: [needed] });
    });
    const secrets = { paths: [backup?.keyFile, backup?.credentialsFile] };
    return [
      ...disks,
      row(`the disks of ${name}`, () => exposureOf(volume, node), { resource: `volume:${name}` }),
      row(`the secrets of ${name}`, () => secretFindings(volume, node), secrets),
    ];
  });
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

function isMissing(path: string): boolean {
  try {
    Deno.statSync(path);
    return false;
  } catch (error) {
    return error instanceof Deno.errors.NotFound;
  }
}

/** The rows for the programs and users of named checks, and for the users of hooks. */
function accountChecks(config: Config, node: string): HostCheck[] {
  const named = checksOn(config, node).map((check) => {
    const needs = { software: true, paths: "command" in check ? scriptsIn(check.command) : [] };
    const run = async () => [await missingCheckPrerequisite(check, node)];
    return { ...row("its prerequisites", run, needs), about: `checks.${check.name}: on ${node}, ` };
  });
  const hooks = (config.hooks ?? []).flatMap((hook) => {
    const { name, user } = hook;
    if (user === undefined || !runsHook(hook, node, config.groups)) return [];
    const run = orRejection(() => findAccount(user).then(() => []));
    return { ...row("its user", run, { software: true }), about: `hooks.${name}: on ${node}, ` };
  });
  return [...named, ...hooks];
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

/** The rows for the fence methods that `host` would use. A witness never fences. */
function fenceChecks({ nodes }: Config, host: string): HostCheck[] {
  if (nodes.some(({ name, witness }) => name === host && witness)) return [];
  return nodes.flatMap(({ name, fence }) => {
    const devices = fence.flatMap(devicesOf).map((device) => {
      const program = "agent" in device ? device.agent : device.command[0]!;
      const install = "agent" in device ? "the package fence-agents" : "the program and test it";
      const missing = `${program} is missing or not executable on ${host}, so ${host} cannot ` +
        `use it to fence ${name}. Install ${install}`;
      const run = async (signal: AbortSignal) => {
        if (!isProgram(program)) return [missing];
        if (!("agent" in device)) return [];
        return [...exposedFiles(device), ...await agentProblems(device, name, signal)];
      };
      return { ...row(program, run, { paths: [program] }), timeout: device.timeout };
    });
    return [row("the methods", () => methodProblems(fence)), ...devices]
      .map((check) => ({ ...check, about: `nodes.${name}.fence: ` }));
  });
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
