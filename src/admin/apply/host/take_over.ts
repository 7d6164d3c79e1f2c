/**
 * Takes units, mounts and addresses from the operating system, and gives them back after a failure.
 * The way back is stored before anything is changed, so that a later run can still take it.
 */
import type { Config, IpResource, MountResource } from "../../../config/types.ts";
import { addAddress, listAddresses } from "../../../os/net/netlink.ts";
import { announceAddress } from "../../../os/net/packet.ts";
import { interfaceOf } from "../../../resource/kinds/ip.ts";
import { hasDropIn } from "../../../resource/systemd/drop_in.ts";
import { gatedUnitOf } from "../../../resource/systemd/start_gate.ts";
import { hasSystemd, isDown } from "../../../resource/systemd/systemctl.ts";
import { fstabLinesOf } from "../../host_checks/disk_exposure.ts";
import { recall, remember } from "./memory.ts";
import {
  addressUnit,
  disableAddressUnit,
  editFstab,
  handOver,
  mountDirectly,
  optionsOf,
  startUnit,
} from "./plain_system.ts";
import { runProgram, syncFileSystem } from "./programs.ts";
import { dependentsOf, enabledUnits, resourcesOn, stateOfUnit } from "./services.ts";

/** The state of a resource before it was taken over. */
type Former =
  | { readonly enabled: readonly string[]; readonly started: readonly string[] }
  | {
    readonly disk: string;
    readonly path: string;
    readonly options: string;
    readonly lines: readonly string[];
  }
  | { readonly address: IpResource };

const DISABLED = "# Mounted by bascule: ";

const recallAll = (config: Config) => recall<Record<string, Former>>(config, "taken") ?? {};

/** An interrupted run has seen more of the former state than a later one can. */
function note(config: Config, id: string, former: Former): void {
  remember(config, "taken", { [id]: former, ...recallAll(config) });
}

/** Forgets the way back for these resources. */
export function forgetTaken(config: Config, ids: readonly string[]): void {
  const rest = Object.entries(recallAll(config)).filter(([id]) => !ids.includes(id));
  remember(config, "taken", rest.length === 0 ? null : Object.fromEntries(rest));
}

/** Keeps the operating system from starting a resource at boot, and stops it on request. */
export async function takeOver(
  config: Config,
  node: string,
  { service: id, stops }: { readonly service: string; readonly stops: boolean },
): Promise<void> {
  const resource = resourcesOn(config, node).find((each) => each.id === id)!;
  if (resource.kind === "mount") return await unmount(config, node, resource);
  if (resource.kind === "ip") {
    // The starting agent removes the address, and preserves the other addresses of its network.
    note(config, id, { address: resource });
    return await disableAddressUnit(addressUnit(resource));
  }
  const own = gatedUnitOf(resource);
  if (own === undefined) return;
  const state = await stateOfUnit(own);
  const enabled = await enabledUnits(state);
  const dependents = (await dependentsOf(state)).map((each) => each.replace(/^systemd:/, ""));
  const stopped = stops
    ? [...enabled, own]
    : await waitingTriggers(enabled.filter((unit) => unit !== state.Id));
  note(config, id, { enabled, started: stops ? [...stopped, ...dependents] : stopped });
  if (stopped.length > 0) await runProgram("systemctl", "stop", "--", ...stopped);
  if (enabled.length > 0) await runProgram("systemctl", "disable", "--", ...enabled);
  await syncFileSystem("/etc");
}

/**
 * A disabled socket, timer or path unit stays active, and keeps requesting starts that the gate
 * skips. One that the cluster runs, or that a running service needs, is left out.
 */
async function waitingTriggers(triggers: readonly string[]): Promise<string[]> {
  const waiting = [];
  for (const unit of triggers.filter((each) => !hasDropIn(each))) {
    const state = await stateOfUnit(unit);
    if (!isDown(state) && (await dependentsOf(state)).length === 0) waiting.push(unit);
  }
  return waiting;
}

async function unmount(
  config: Config,
  node: string,
  { id, path, volume }: MountResource,
): Promise<void> {
  const { disk } = config.volumes.find(({ name }) => name === volume)!.replicas.find((it) =>
    it.node === node
  )!;
  const lines = await fstabLinesOf(disk);
  note(config, id, { disk, path, lines, options: optionsOf(path) });
  await editFstab((all) => all.map((line) => lines.includes(line) ? DISABLED + line : line));
  await runProgram("umount", path);
}

/** Restores the former state of a resource. Does nothing if the run had not taken it yet. */
export async function giveBack(config: Config, node: string, id: string): Promise<void> {
  const former = recallAll(config)[id];
  if (former === undefined) return;
  if ("disk" in former) {
    await editFstab((all) =>
      all.map((line) => former.lines.find((it) => DISABLED + it === line) ?? line)
    );
    await mountDirectly(former.disk, former.path, ["-o", former.options]);
  } else if ("address" in former && hasSystemd()) {
    // The administrator has removed the address from the network configuration.
    await handOver(config, node, id);
  } else if ("address" in former) {
    const [{ address, prefix }, on] = [former.address, interfaceOf(former.address, node)];
    if (listAddresses(address).length === 0) addAddress(on.index, address, prefix);
    announceAddress(on, address);
  } else if (hasSystemd()) {
    if (former.enabled.length > 0) await runProgram("systemctl", "enable", "--", ...former.enabled);
    await syncFileSystem("/etc");
    for (const unit of new Set(former.started)) await startUnit(unit);
  }
  forgetTaken(config, [id]);
}
