/** Reads how much memory this host has, and how much its virtual machines are given. */
import type { XmlElement } from "@rgrove/parse-xml";
import type { GroupConfig, ResourceConfig, VmResource } from "../../config/types.ts";
import type { GuestMemory } from "../../protocol/config_hints.ts";
import { hasLocalFile, readDefinition } from "./definition.ts";
import { qemuOf, runningDefinition } from "./domain.ts";
import { select } from "./xml.ts";

const MIB = 2 ** 20;

/** Describes the groups that `node`, this host, can run. Undefined if none has a virtual machine. */
export async function guestMemoryOf(
  groups: readonly GroupConfig[],
  node: string,
): Promise<GuestMemory | undefined> {
  const own = groups.filter(({ candidates, resources }) =>
    candidates.includes(node) && resources.some(({ kind }) => kind === "vm")
  );
  if (own.length === 0) return undefined;
  const all = groups.flatMap(({ resources }) => resources);
  const guests: [string, number][] = [];
  for (const { name, resources } of own) {
    let sum = 0;
    for (const each of resources) if (each.kind === "vm") sum += await sizeOf(each, all);
    if (Number.isSafeInteger(sum)) guests.push([name, sum]);
  }
  const total = Math.floor(Deno.systemMemoryInfo().total / MIB);
  return { total, guests: Object.fromEntries(guests) };
}

/** A file on a mount of any group is not read, because that may be frozen or absent. */
async function sizeOf(vm: VmResource, resources: readonly ResourceConfig[]): Promise<number> {
  try {
    if (qemuOf(vm.name) !== undefined) return memoryOf(await runningDefinition(vm.name));
    return hasLocalFile(vm, resources) ? memoryOf(await readDefinition(vm)) : NaN;
  } catch {
    // The readiness check reports an unusable file.
    return NaN;
  }
}

/**
 * The MiB with which a domain boots, or NaN. `<currentMemory>` is ignored, because a guest may touch
 * all its memory before its balloon driver runs. NUMA cells override `<memory>` (libvirt's Domain
 * XML format).
 */
export function memoryOf(domain: XmlElement): number {
  const cells = select(domain, "cpu", "numa", "cell");
  const modules = select(domain, "devices", "memory", "target", "size");
  const ofText = ({ text, attributes }: XmlElement) => bytesOf(text, attributes.unit);
  const sizes = cells.length === 0 ? select(domain, "memory").map(ofText) : [
    ...cells.map(({ attributes }) => bytesOf(attributes.memory ?? "", attributes.unit)),
    ...modules.map(ofText),
  ];
  return sizes.length === 0 ? NaN : Math.ceil(sizes.reduce((sum, each) => sum + each) / MIB);
}

function bytesOf(number: string, unit = "KiB"): number {
  const [known, prefix = "b", suffix] =
    /^(?:b|bytes?|([kmgtpe])(ib|b)?)$/.exec(unit.toLowerCase()) ?? [];
  if (known === undefined || !/^\s*\d+\s*$/.test(number)) return NaN;
  return Number(number) * (suffix === "b" ? 1000 : 1024) ** "bkmgtpe".indexOf(prefix);
}
