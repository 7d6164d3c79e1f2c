/** The writable disks of a domain, for each of libvirt's disk types. */
import type { XmlElement } from "@rgrove/parse-xml";
import { resolve } from "node:path";
import { virsh } from "./domain.ts";
import { attributesOf, select } from "./xml.ts";

/**
 * Where a disk keeps its data.
 *
 * - `path` and `socket`: `name` is a path on the host.
 * - `pool`: a volume of a storage pool, which only libvirt can locate.
 * - `remote`: a storage server, which all nodes can use alike.
 * - `hardware`: a device that is built into the host.
 * - `opaque`: the cluster cannot tell.
 */
export type Source =
  | { readonly kind: "path" | "remote" | "hardware"; readonly name: string }
  | { readonly kind: "socket"; readonly name: string; readonly exported: string }
  | { readonly kind: "pool"; readonly name: string; readonly pool: string }
  | { readonly kind: "opaque"; readonly name: string; readonly why: string };

/** A disk to which the guest can write. */
export interface Disk {
  /** Its name in the domain, such as `vda`. */
  readonly target: string;
  readonly source: Source;
  readonly element: XmlElement;
}

/** Lists the writable, persistent disks. Drives without a medium are omitted. */
export function disksOf(domain: XmlElement): Disk[] {
  return select(domain, "devices", "disk").flatMap((element) => {
    const has = (name: string) => select(element, name).length > 0;
    if (element.attributes.device === "cdrom" || has("readonly") || has("transient")) return [];
    const target = attributesOf(element, "target").dev ?? "without a target";
    const source = sourceOf(element);
    return source.name === "" ? [] : [{ target, source, element }];
  });
}

function sourceOf(disk: XmlElement): Source {
  const { type = "file" } = disk.attributes;
  const { file, dev, dir, path, pool = "", volume = "", protocol, name = "" } = attributesOf(
    disk,
    "source",
  );
  switch (type) {
    case "file":
    case "block":
    case "dir": {
      const given = { file, block: dev, dir }[type];
      return { kind: "path", name: given ? resolve("/", given) : "" };
    }
    case "volume":
      return { kind: "pool", name: volume, pool };
    case "network": {
      const { socket, name: host = "" } = attributesOf(disk, "source", "host");
      if (socket !== undefined) return { kind: "socket", name: socket, exported: name };
      // libvirt appends the default LUN to an iSCSI target.
      const image = protocol === "iscsi" ? name.replace(/\/0$/, "") : name;
      return { kind: "remote", name: protocol ? `${protocol}://${host}/${image}` : "" };
    }
    case "nvme":
      return { kind: "hardware", name: "an NVMe device of the host" };
    case "vhostuser":
    case "vhostvdpa":
      return {
        kind: "opaque",
        name: path ?? dev ?? type,
        why: `a ${type} backend stores its data`,
      };
    default:
      return { kind: "opaque", name: type, why: `its type "${type}" is unknown` };
  }
}

/** Replaces a volume of a pool with its path. The source is `opaque` if libvirt cannot find it. */
export async function located(disk: Disk, signal: AbortSignal): Promise<Disk> {
  if (disk.source.kind !== "pool") return disk;
  const { pool, name } = disk.source;
  const source = await virsh(["vol-path", "--pool", pool, "--vol", name], signal).then(
    (path): Source => ({ kind: path.startsWith("/") ? "path" : "remote", name: path }),
    ({ message }): Source => ({ kind: "opaque", name, why: `it was not found (${message})` }),
  );
  return { ...disk, source };
}

/** Names a source in a message. Two sources with the same text are the same. */
export function sourceText(source: Source): string {
  if (source.kind === "pool") return `volume ${source.name} of pool ${source.pool}`;
  const isNamed = source.kind === "socket" && source.exported !== "";
  return isNamed ? `export ${source.exported} of ${source.name}` : source.name;
}

/** Describes each disk that the next boot would add, remove or read from a different source. */
export function diskDifferences(running: XmlElement, defined: XmlElement): string[] {
  const texts = (domain: XmlElement) =>
    new Map(disksOf(domain).map(({ target, source }) => [target, sourceText(source)]));
  const [now, next] = [texts(running), texts(defined)];
  return [...new Set([...now.keys(), ...next.keys()])]
    .filter((target) => now.get(target) !== next.get(target))
    .map((target) =>
      `disk ${target} is ${now.get(target) ?? "not attached"}, but the XML file specifies ` +
      (next.get(target) ?? "no such disk")
    );
}
