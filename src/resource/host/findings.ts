/** The checks of services that the rows in `resource_checks.ts` run. They change nothing. */
import { isBind } from "../../config/groups/bind_mounts.ts";
import { zoneOf } from "../../config/groups/link_local.ts";
import type {
  ContainerResource,
  IpResource,
  LsbResource,
  MountResource,
  ResourceConfig,
  SystemdResource,
} from "../../config/types.ts";
import { isWithin } from "../../os/disk/mount_table.ts";
import { listAddresses } from "../../os/net/netlink.ts";
import { localDataOfContainer } from "../compose/local_data.ts";
import { inspect, providesEngine, whyUnfit } from "../kinds/container_engine.ts";
import { interfaceOf } from "../kinds/ip.ts";
import { gfs2Findings } from "../mount/gfs2/gfs2_mount.ts";
import {
  checkBindPath,
  checkMountPoint,
  whyKindsDiffer,
  whyNoBlockDevice,
} from "../mount/mount_needs.ts";
import { ocfs2Findings } from "../mount/ocfs2_mount.ts";
import { mayBringAnything } from "../preflight.ts";
import { whyNotInstalled } from "../process/program_needs.ts";
import { interfacesConfiguredWith } from "../service_address.ts";
import { bootStarters, partsEnabledAlone, runlevelLinkOf } from "../systemd/boot_starters.ts";
import { unitOfScript } from "../systemd/start_gate.ts";
import { hasSystemd, showUnit, unitsIn, type UnitState } from "../systemd/systemctl.ts";
import { isUmbrella, showLastingParts } from "../systemd/working_units.ts";
import type { Found } from "./host_check.ts";

/** An address with a lifetime of more than this many seconds was not added by an agent. */
const MAX_AGENT_LIFETIME = 3600;

export async function containerFindings(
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
export async function mountFindings(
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

/**
 * Checks which interface a virtual IP address would use, and whether the operating system has
 * already configured it.
 */
export function addressFindings(resource: IpResource, node: string): string[] {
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

export async function exposure(file: string | undefined, node: string): Promise<string[]> {
  const info = file === undefined ? null : await Deno.stat(file).catch(() => null);
  if (((info?.mode ?? 0) & 0o007) === 0) return [];
  return [`every user on ${node} can access ${file}. Run "chmod 600 ${file}" on ${node}`];
}

/** The findings for a systemd unit that exists. */
export async function unitFindings(
  { unit }: SystemdResource,
  signal: AbortSignal,
): Promise<Found[]> {
  const state = await showUnit(unit, signal);
  const { Id, UnitFileState, TriggeredBy } = state;
  const findings: Found[] = [];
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
  for (const starter of await bootStarters(state, signal)) {
    const subject = starter === Id
      ? `${unit} is enabled, so it`
      : `${starter} is enabled, so ${unit}`;
    const text = `${subject} starts at boot even while the group runs on another node. Run ` +
      `"systemctl disable ${starter}"`;
    findings.push({ text, enabledUnit: starter });
  }
  for (const trigger of unitsIn(TriggeredBy)) {
    if (!(await showUnit(trigger, signal)).UnitFileState.startsWith("enabled")) continue;
    const text =
      `${trigger} is enabled and starts ${unit} on demand, even while the group runs on ` +
      `another node. Run "systemctl disable --now ${trigger}"`;
    findings.push({ text, enabledUnit: trigger });
  }
  return [...findings, ...await umbrellaFindings(state, signal)];
}

/** The findings for the working units of an umbrella. Empty for any other unit. */
async function umbrellaFindings(state: UnitState, signal: AbortSignal): Promise<Found[]> {
  if (!isUmbrella(state)) return [];
  const parts = await showLastingParts(state, signal);
  const started = unitsIn(`${state.Wants} ${state.Requires}`);
  const idle = unitsIn(state.ConsistsOf).find((name) => !started.includes(name));
  if (parts.length === 0 && state.Id.endsWith(".service") && idle?.endsWith(".service")) {
    return [`${state.Id} does not start ${idle} or another service. Use "systemd:${idle}" instead`];
  }
  return (await partsEnabledAlone(state, parts, signal)).map((part) => ({
    text: `${part} is enabled, so it starts at boot even while the group runs on another node. ` +
      `Run "systemctl disable ${part}"`,
    enabledUnit: part,
  }));
}

export async function initScriptFindings(
  { script }: LsbResource,
  signal: AbortSignal,
): Promise<Found[]> {
  const flaw = await whyNotInstalled("executable", script);
  if (flaw !== null) return [flaw];
  const unit = hasSystemd() ? unitOfScript(script) : undefined;
  return unit === undefined ? [] : await umbrellaFindings(await showUnit(unit, signal), signal);
}

/** Reports an init script that is started at boot. */
export function runlevelFindings(name: string): Found[] {
  const link = runlevelLinkOf(name);
  if (link === undefined) return [];
  const text = `${link} starts it at boot, even while the group runs on another node. Run ` +
    `"update-rc.d ${name} disable" or "chkconfig ${name} off"`;
  return [{ text, enabledUnit: `${name}.service` }];
}
