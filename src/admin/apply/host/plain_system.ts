/** Lets the operating system run a mount, a unit or an address without an agent, also after a boot. */
import { CommandError } from "../../../base/exit.ts";
import { constraintsOf } from "../../../config/constraints/constraints.ts";
import { isBind } from "../../../config/groups/bind_mounts.ts";
import type { Config, IpResource, MountResource } from "../../../config/types.ts";
import { holdersOf } from "../../../disk/holders.ts";
import { ifExists } from "../../../os/best_effort.ts";
import { statIfExists } from "../../../os/disk/file_errors.ts";
import { mountTable } from "../../../os/disk/mount_table.ts";
import { announceAddress } from "../../../os/net/packet.ts";
import { withTimeout } from "../../../os/process/timers.ts";
import { interfaceOf } from "../../../resource/kinds/ip.ts";
import { commandWord, quotedWord } from "../../../resource/systemd/drop_in.ts";
import { hasSystemd, showParts } from "../../../resource/systemd/systemctl.ts";
import { install } from "./installation.ts";
import { runProgram, syncFileSystem } from "./programs.ts";
import { resourcesOn, stateOfUnit } from "./services.ts";

const FSTAB = "/etc/fstab";
const UNITS = "/etc/systemd/system";
const TIMEOUT_MS = 60_000;

/** Hands a resource to the operating system. A repetition changes nothing. */
export async function handOver(config: Config, node: string, id: string): Promise<void> {
  const all = resourcesOn(config, node);
  const resource = all.find((each) => each.id === id)!;
  if (resource.kind === "mount") await mountAtBoot(config, node, resource);
  if (resource.kind === "systemd") await enableUnit(resource.unit);
  if (resource.kind !== "ip") return;
  const later = all.slice(all.indexOf(resource)).flatMap((it) =>
    it.kind === "systemd" ? it.unit : []
  );
  const { address, prefix } = resource;
  const on = interfaceOf(resource, node);
  const text = `[Unit]
Description=The service address ${address}
Wants=network-online.target
After=network-online.target
Before=${later.join(" ")}

[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=ip address replace ${address}/${prefix} dev ${commandWord(on.name)}

[Install]
WantedBy=multi-user.target
`;
  install(
    `${UNITS}/${addressUnit(resource)}`,
    0o644,
    (draft) => Deno.writeTextFileSync(draft, text),
  );
  await runProgram("systemctl", "daemon-reload");
  await enableUnit(addressUnit(resource));
  announceAddress(on, address);
}

/** The unit that adds an address at boot, whichever program configures the rest of the network. */
export function addressUnit({ address }: IpResource): string {
  return `address-${address}.service`;
}

/** Disables such a unit if it exists. The address stays on its interface. */
export async function disableAddressUnit(unit: string): Promise<void> {
  if (statIfExists(`${UNITS}/${unit}`) === undefined) return;
  await runProgram("systemctl", "disable", "--now", unit);
}

async function enableUnit(unit: string): Promise<void> {
  // A unit that was written for the cluster may have no [Install] section.
  const isStatic = (await stateOfUnit(unit)).UnitFileState === "static";
  await runProgram(
    "systemctl",
    "--",
    ...isStatic ? ["add-wants", "multi-user.target"] : ["enable"],
    unit,
  );
  await syncFileSystem("/etc/systemd");
  await startUnit(unit);
}

/** Starts a unit, even if the attempts of the cluster have used up its start limit. */
export async function startUnit(unit: string): Promise<void> {
  // This fails for a unit that systemd has unloaded, which has no limit to reset.
  await runProgram("systemctl", "reset-failed", "--", unit).catch(() => {});
  await runProgram("systemctl", "start", "--", unit);
}

async function mountAtBoot(config: Config, node: string, mount: MountResource): Promise<void> {
  const { path, volume, type = "auto" } = mount;
  const disk = config.volumes.find(({ name }) => name === volume)?.replicas.find((it) =>
    it.node === node
  )
    ?.disk;
  const isImage = disk !== undefined && Deno.statSync(disk).isFile;
  const options = [mount.options ?? "defaults", ...isImage ? ["loop"] : []].join();
  const checkOrder = disk !== undefined && !isImage ? 2 : 0;
  for (const unit of await servicesAfter(config, node, mount)) requireMount(unit, path);
  // Without `nofail`, a missing disk would end the boot in emergency mode, which has no SSH.
  const atBoot = `${options},nofail`;
  const line = [disk ?? mount.device, path, isBind(mount) ? "none" : type, atBoot, 0, checkOrder]
    .map((field) => escaped(`${field}`))
    .join(" ");
  // An earlier run may have written the line with other options.
  const isSame = (other: string) => other.startsWith(`${line.split(" ", 2).join(" ")} `);
  await editFstab((all) =>
    all.some(isSame) ? all.map((each) => isSame(each) ? line : each) : [...all, line]
  );
  if (disk !== undefined) await mountDirectly(disk, path, ["-t", type, "-o", options]);
  else if (!await isMounted(path)) await runProgram("mount", path);
}

/**
 * Keeps a service from starting without a mount. Older versions of systemd silently ignore the
 * equivalent options of /etc/fstab. The file's name excludes it from the comparison of nodes.
 */
function requireMount(unit: string, path: string): void {
  const file = `${UNITS}/${unit}.d/zz-bascule-mounts.conf`;
  const line = `RequiresMountsFor=${quotedWord(path)}\n`;
  const text = ifExists(() => Deno.readTextFileSync(file)) ??
    "# Written when bascule handed this service to the operating system.\n[Unit]\n";
  if (text.includes(line)) return;
  install(file, 0o644, (draft) => Deno.writeTextFileSync(draft, text + line));
}

/** The services that the cluster has started only after a mount, including the parts of its units. */
async function servicesAfter(
  { groups }: Config,
  node: string,
  mount: MountResource,
): Promise<string[]> {
  const own = groups.find(({ resources }) => resources.includes(mount))!;
  const laterGroups = groups.filter(({ name, candidates }) =>
    candidates.includes(node) && constraintsOf(groups, name).earlier.includes(own.name)
  );
  const later = own.resources.slice(own.resources.indexOf(mount))
    .concat(laterGroups.flatMap(({ resources }) => resources));
  const units = new Set<string>();
  for (const resource of hasSystemd() ? later : []) {
    if (resource.kind !== "systemd") continue;
    const state = await stateOfUnit(resource.unit);
    const parts = await withTimeout(TIMEOUT_MS, (signal) => showParts(state, signal));
    for (const { Id } of [state, ...parts]) units.add(Id);
  }
  // A socket or a timer that waited for the disk would delay all other services of the machine.
  return [...units].filter((unit) => unit.endsWith(".service"));
}

/** Writes a field as fstab(5) and the kernel's table of mounts do. */
export function escaped(field: string): string {
  return field.replace(/[ \t\n\\]/g, (it) => `\\${it.charCodeAt(0).toString(8).padStart(3, "0")}`);
}

/** Whether a path is a mount point. */
export async function isMounted(path: string): Promise<boolean> {
  return (await mountTable()).some((each) => each.path === path);
}

/** Mounts a disk unless it is mounted there already. Throws if another file system is. */
export async function mountDirectly(disk: string, path: string, options: string[]): Promise<void> {
  if (holdersOf(disk).some(({ mountPoint }) => mountPoint === path)) return;
  if (await isMounted(path)) throw new CommandError(`${path} is still mounted. Unmount it`);
  await runProgram("mount", ...options, disk, path);
}

/** The options with which a file system is mounted now. */
export function optionsOf(path: string): string {
  return Deno.readTextFileSync("/proc/self/mounts").split("\n").map((line) => line.split(" "))
    .findLast((fields) => fields[1] === escaped(path))?.[3] ?? "defaults";
}

/** Replaces /etc/fstab atomically if the edit changes its lines. */
export async function editFstab(edit: (lines: string[]) => string[]): Promise<void> {
  const info = statIfExists(FSTAB);
  const before = info ? Deno.readTextFileSync(FSTAB).replace(/\n$/, "").split("\n") : [];
  const text = edit(before).join("\n");
  if (text === before.join("\n")) return;
  const [path, mode] = info ? [Deno.realPathSync(FSTAB), info.mode! & 0o777] : [FSTAB, 0o644];
  install(path, mode, (draft) => Deno.writeTextFileSync(draft, `${text}\n`, { mode }));
  if (hasSystemd()) await runProgram("systemctl", "daemon-reload");
}
