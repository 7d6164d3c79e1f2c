/** The checks that `bascule check` performs on the services of the local machine. */

import { healthCommandOf } from "../../config/endpoint_types.ts";
import { errorMessage } from "../../base/errors.ts";
import type {
  Config,
  ContainerResource,
  IpResource,
  LsbResource,
  MountResource,
  ResourceConfig,
  SystemdResource,
  VmResource,
} from "../../config/types.ts";
import { isBind } from "../../config/groups/bind_mounts.ts";
import { withTimeout } from "../../os/process/timers.ts";
import { localDataOfContainer } from "../compose/local_data.ts";
import { composeFindings } from "../compose/needs.ts";
import { listAddresses } from "../../os/net/netlink.ts";
import { inspect, providesEngine, whyUnfit } from "../kinds/container_engine.ts";
import { findHeartbeatScript } from "../kinds/heartbeat.ts";
import { interfaceOf } from "../kinds/ip.ts";
import {
  checkBindPath,
  checkMountPoint,
  whyKindsDiffer,
  whyNoBlockDevice,
} from "../mount/mount_needs.ts";
import { checkLibvirt, hasLocalFile, readDefinition, type Storage } from "../vm/definition.ts";
import { flawsOf } from "../vm/flaws.ts";
import { isWithin } from "../../os/disk/mount_table.ts";
import { gfs2Findings } from "../mount/gfs2/gfs2_mount.ts";
import { ocfs2Findings } from "../mount/ocfs2_mount.ts";
import { ocfFindings } from "./ocf_findings.ts";
import { refusalOf } from "./prerequisites.ts";
import { isProgram } from "../process/program.ts";
import { interfacesConfiguredWith } from "../service_address.ts";
import { bootStarters, partsEnabledAlone } from "../systemd/boot_starters.ts";
import { unitOfScript } from "../systemd/start_gate.ts";
import { hasSystemd, showUnit, unitsIn, type UnitState, whyNoUnit } from "../systemd/systemctl.ts";
import { isUmbrella, showLastingParts } from "../systemd/working_units.ts";
import { mayAppear, mayBringAnything } from "../preflight.ts";
import { missingPrograms } from "../process/program_needs.ts";
import { zoneOf } from "../../config/groups/link_local.ts";
import { valueFilesOf } from "../value_files.ts";

/** The timeout for a program that a check runs, in milliseconds. */
const TIMEOUT_MS = 10_000;
/** An address with a lifetime of more than this many seconds was not added by an agent. */
const MAX_AGENT_LIFETIME = 3600;

type Surroundings = Storage & Partial<Pick<Config, "groups">>;

/**
 * Lists the problems that would keep a resource from running on this machine, or let it run when it
 * should not. Changes nothing.
 *
 * @param before the resources that start earlier, and may provide its prerequisites
 * @param node the name of this node
 */
export async function findingsOf(
  resource: ResourceConfig,
  before: readonly ResourceConfig[] = [],
  node = "",
  storage?: Surroundings,
  providers: readonly ResourceConfig[] = [],
): Promise<readonly string[]> {
  const refusal = await refusalOf(resource, before, node, { providers });
  // A guest's state counts as replicated only on the storage of its own group.
  const earlier = resource.kind === "vm" ? before : [...providers, ...before];
  const setting = resource.kind === "command" ? resource : {};
  const further = [
    ...await furtherFindings(resource, earlier, node, storage),
    ...await missingPrograms([healthCommandOf(resource)], earlier, setting),
  ];
  for (const file of new Set(Object.values(valueFilesOf(resource)))) {
    if (!await mayAppear(file, earlier)) further.push(...await exposure(file, node));
  }
  return refusal === null || further.includes(refusal) ? further : [refusal, ...further];
}

/**
 * Like {@link findingsOf}, for the checks that a running agent repeats. It separates certain faults
 * from advice, which includes everything that a working group may cause on a passive node.
 */
export async function routineFindings(
  resource: ResourceConfig,
  before: readonly ResourceConfig[],
  node: string,
  storage: Storage,
  providers: readonly ResourceConfig[],
): Promise<{ refusal: string | null; faults: readonly string[]; advice: readonly string[] }> {
  const refusal = await refusalOf(resource, before, node, { providers });
  const [{ kind }, earlier] = [resource, [...providers, ...before]];
  const further = async () =>
    (await furtherFindings(resource, kind === "vm" ? before : earlier, node, storage))
      .filter((text) => text !== refusal);
  const result = (faults: readonly string[], all: readonly string[] = []) => (
    { refusal, faults, advice: refusal ? [] : all.filter((text) => !faults.includes(text)) }
  );
  switch (resource.kind) {
    case "systemd":
    case "process":
    case "command":
    case "external":
      return result(await further());
    case "heartbeat":
      // The script may be on a mount of the group.
      return result(findLink(resource.script) === undefined ? [] : await further());
    case "lsb":
      return result(runlevelFindings(resource.script.replace(/.*\//, "")));
    case "ip":
      return result(await exposure(resource.provider?.credentialsFile, node), await further());
    case "ocf":
      // The validation of a resource agent may change the machine.
      return result(
        [],
        await ocfFindings(resource, false, node).catch((error) => [errorMessage(error)]),
      );
    case "container":
    case "vm":
      // A request would start a daemon that only the group may start.
      if (earlier.some((each) => each.kind !== kind && mayBringAnything(each))) return result([]);
  }
  return result([], await further());
}

/** Unlike the preflight, these checks also give advice, and continue after the first problem. */
async function furtherFindings(
  resource: ResourceConfig,
  before: readonly ResourceConfig[],
  node: string,
  storage: Surroundings | undefined,
): Promise<readonly string[]> {
  try {
    switch (resource.kind) {
      case "systemd":
        return await unitFindings(resource);
      case "compose":
        return await withTimeout(
          6 * TIMEOUT_MS,
          (signal) => composeFindings(resource, before, canMove(resource, node, storage), signal),
        );
      case "lsb":
        return await initScriptFindings(resource);
      case "heartbeat":
        return findHeartbeatScript(resource).startsWith("/etc/init.d/")
          ? runlevelFindings(resource.script)
          : [];
      case "ocf":
        return await ocfFindings(resource, before.length === 0, node);
      case "container":
        return await withTimeout(
          3 * TIMEOUT_MS,
          (signal) => containerFindings(resource, before, canMove(resource, node, storage), signal),
        );
      case "vm":
        return await vmFindings(resource, before, storage);
      case "mount":
        return await mountFindings(resource, before);
      case "ip":
        return [
          ...addressFindings(resource, node),
          ...await exposure(resource.provider?.credentialsFile, node),
        ];
      case "external":
        return await exposure(resource.provider?.credentialsFile, node);
      case "process":
        return await missingPrograms([resource.command, resource.health], before, resource);
      case "command":
        return await missingPrograms(
          [resource.stop, resource.status],
          [...before, resource],
          resource,
        );
      default:
        return [];
    }
  } catch (error) {
    return [errorMessage(error)];
  }
}

/** A group with only one candidate, such as an instance, leaves no data behind. */
function canMove({ id }: ResourceConfig, node: string, config: Surroundings | undefined): boolean {
  return config?.groups?.find(({ candidates, resources }) =>
    candidates.includes(node) && resources.some((each) => each.id === id)
  )?.candidates.length !== 1;
}

async function containerFindings(
  container: ContainerResource,
  before: readonly ResourceConfig[],
  canMove: boolean,
  signal: AbortSignal,
): Promise<string[]> {
  // A request to the engine's socket would start the engine without its storage.
  if (providesEngine(before)) return [];
  const why = whyUnfit(container, await inspect(container, signal));
  return [
    ...why === null ? [] : [why],
    ...canMove ? await localDataOfContainer(container, before, signal) : [],
  ];
}

/** Returns those of `hosts` that are not on any interface of this machine. */
export function missingAddresses(hosts: readonly string[]): string[] {
  const own = new Set(listAddresses().map(({ address }) => address));
  return hosts.filter((host) => !own.has(host.replace(/%.*/, "")));
}

/** A path on another mount can be checked only while that is mounted. */
async function mountFindings(
  mount: MountResource,
  before: readonly ResourceConfig[],
): Promise<string[]> {
  const { path, device } = mount;
  const isLocal = (each: string) =>
    !before.some((one) => one.kind === "mount" && isWithin(each, one.path));
  if (!isBind(mount)) {
    if (isLocal(path)) await checkMountPoint(path);
    if (mount.ocfs2 !== undefined) return await ocfs2Findings();
    if (mount.gfs2 !== undefined) return await gfs2Findings();
    const info = mount.volume === undefined ? await Deno.stat(device).catch(() => null) : null;
    return info?.isBlockDevice === false ? [whyNoBlockDevice(device, info)] : [];
  }
  if (isLocal(path)) await checkBindPath(path, "mount point");
  if (!isLocal(device) || before.some(mayBringAnything)) return [];
  await checkBindPath(device, "source");
  const why = isLocal(path) ? await whyKindsDiffer(device, path) : null;
  return why === null ? [] : [why];
}

async function vmFindings(
  vm: VmResource,
  before: readonly ResourceConfig[],
  storage: Storage | undefined,
): Promise<string[]> {
  const flaws = storage && hasLocalFile(vm, before)
    ? await withTimeout(
      TIMEOUT_MS,
      async (signal) => flawsOf(await readDefinition(vm), { vm, before, storage }, signal),
    )
    : [];
  await withTimeout(TIMEOUT_MS, (signal) => checkLibvirt(vm, signal))
    .catch(({ message }) => flaws.push(message));
  return flaws;
}

/**
 * Checks which interface a virtual IP address would use, and whether the operating system has
 * already configured it.
 */
function addressFindings(resource: IpResource, node: string): string[] {
  const { address } = resource;
  if (interfaceOf(resource, node).loopback && resource.interface === undefined) {
    return [
      `${address} would be on the loopback interface, where no other machine can reach it. ` +
      "Choose a different address",
    ];
  }
  return interfacesConfiguredWith(address, MAX_AGENT_LIFETIME, zoneOf(resource, node)).map((name) =>
    `the operating system's network configuration has put ${address} on ${name}, so every ` +
    "boot adds it, even while the group runs on another node. Remove it from that " +
    "configuration"
  );
}

/** Whether this machine has a virtual IP address that no agent has added. */
export function isConfiguredAddress(resource: IpResource, node: string): boolean {
  return interfacesConfiguredWith(resource.address, MAX_AGENT_LIFETIME, zoneOf(resource, node))
    .length > 0;
}

async function exposure(file: string | undefined, node: string): Promise<string[]> {
  const info = file === undefined ? null : await Deno.stat(file).catch(() => null);
  if (((info?.mode ?? 0) & 0o007) === 0) return [];
  return [`every user on ${node} can access ${file}. Run "chmod 600 ${file}" on ${node}`];
}

/** The findings for a systemd unit, as they will be once the units in `disables` are disabled. */
export async function unitFindings(
  { unit }: SystemdResource,
  disables: readonly string[] = [],
): Promise<string[]> {
  const show = (name: string) => withTimeout(TIMEOUT_MS, (signal) => showUnit(name, signal));
  const state = await show(unit);
  const { Id, LoadState, UnitFileState, TriggeredBy } = state;
  const why = whyNoUnit(unit, LoadState);
  if (why !== null) return [why];
  const findings: string[] = [];
  if (Id !== unit) {
    findings.push(
      `${unit} is an alias of ${Id} and disappears when that unit is disabled. Use ` +
        `"systemd:${Id}" instead`,
    );
  }
  if (UnitFileState === "generated") {
    // The unit was generated from an init script, so that script's runlevel links start it at boot.
    findings.push(...runlevelFindings(unit.replace(/\.service$/, "")));
  }
  for (const starter of await withTimeout(TIMEOUT_MS, (signal) => bootStarters(state, signal))) {
    if (disables.includes(starter)) continue;
    findings.push(
      `${starter === Id ? unit : starter} is enabled, so ${
        starter === Id ? "it" : unit
      } starts at ` +
        `boot even while the group runs on another node. Run "systemctl disable ${starter}"`,
    );
  }
  for (const trigger of unitsIn(TriggeredBy)) {
    if (disables.includes(trigger)) continue;
    if (!(await show(trigger)).UnitFileState.startsWith("enabled")) continue;
    findings.push(
      `${trigger} is enabled and starts ${unit} on demand, even while the group runs on ` +
        `another node. Run "systemctl disable --now ${trigger}"`,
    );
  }
  return [...findings, ...await umbrellaFindings(state, disables)];
}

/** The findings for the working units of an umbrella. Empty for any other unit. */
async function umbrellaFindings(state: UnitState, disables: readonly string[]): Promise<string[]> {
  if (!isUmbrella(state)) return [];
  return await withTimeout(TIMEOUT_MS, async (signal) => {
    const parts = await showLastingParts(state, signal);
    const started = unitsIn(`${state.Wants} ${state.Requires}`);
    const idle = unitsIn(state.ConsistsOf).find((name) => !started.includes(name));
    if (parts.length === 0 && state.Id.endsWith(".service") && idle?.endsWith(".service")) {
      return [
        `${state.Id} does not start ${idle} or another service. Use "systemd:${idle}" instead`,
      ];
    }
    return (await partsEnabledAlone(state, parts, signal)).filter((it) => !disables.includes(it))
      .map((part) =>
        `${part} is enabled, so it starts at boot even while the group runs on another node. ` +
        `Run "systemctl disable ${part}"`
      );
  });
}

async function initScriptFindings({ script }: LsbResource): Promise<string[]> {
  if (!isProgram(script)) {
    return [`cannot find the executable ${script}. Install the package that provides it`];
  }
  const findings = runlevelFindings(script.slice(script.lastIndexOf("/") + 1));
  const unit = hasSystemd() ? unitOfScript(script) : undefined;
  if (unit === undefined) return findings;
  const state = await withTimeout(TIMEOUT_MS, (signal) => showUnit(unit, signal));
  return [...findings, ...await umbrellaFindings(state, [])];
}

/** Reports an init script that is started at boot. */
function runlevelFindings(name: string): string[] {
  const link = findLink(name);
  if (link === undefined) return [];
  return [
    `${link} starts it at boot, even while the group runs on another node. Run ` +
    `"update-rc.d ${name} disable" or "chkconfig ${name} off"`,
  ];
}

/** Finds the link that starts an init script in a multi-user runlevel. */
function findLink(name: string): string | undefined {
  for (const level of [2, 3, 4, 5]) {
    const directory = `/etc/rc${level}.d`;
    try {
      const found = [...Deno.readDirSync(directory)]
        .find((entry) => /^S\d\d/.test(entry.name) && entry.name.slice(3) === name);
      if (found !== undefined) return `${directory}/${found.name}`;
    } catch {
      // This system has no such runlevel directory.
    }
  }
  return undefined;
}

/**
 * Checks an OCF resource agent. validate-all runs only if `isFirst`, because earlier resources
 * might otherwise provide what it looks for.
 */
