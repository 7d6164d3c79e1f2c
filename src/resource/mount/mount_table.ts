/**
 * Reads the kernel's mount table (proc_pid_mountinfo(5)). This does not access any mounted file
 * system, so an unresponsive disk cannot block it.
 */

/** One mount, a bind mount included. */
export interface Mount {
  /** MAJOR:MINOR of the device; of its own make for a file system like btrfs. */
  readonly device: string;
  /** The place in the file system that is mounted. It is `/` except for bind mounts and subvolumes. */
  readonly root: string;
  readonly path: string;
  /** Of the file system. */
  readonly type: string;
  /** The device as it was named to mount(8). */
  readonly source: string;
  /** Options of the mount and of the file system itself. */
  readonly options: readonly string[];
}

/** All mounts that a process sees, by default this one; of those on one path the last one counts. */
export async function mountTable(pid: number | "self" = "self"): Promise<Mount[]> {
  return parseMountTable(await Deno.readTextFile(`/proc/${pid}/mountinfo`));
}

/** A mount in a mount namespace that is not this process's. */
export interface ForeignMount extends Mount {
  /** A process that sees it. */
  readonly pid: number;
  /** As /proc names it. */
  readonly namespace: string;
}

/** The mount namespace of this process, as /proc names it. */
export async function ownNamespace(): Promise<string> {
  return await Deno.readLink("/proc/self/ns/mnt");
}

/**
 * Mounts that are `meant` in all other mount namespaces, and what is mounted below them, after them. An
 * unmount here does not reach those that are private, as in most containers: there the file system lives on.
 */
export async function foreignMounts(meant: (mount: Mount) => boolean): Promise<ForeignMount[]> {
  const known = new Set([await ownNamespace()]);
  const found: ForeignMount[] = [];
  for await (const { name } of Deno.readDir("/proc")) {
    const pid = Number(name);
    if (!Number.isInteger(pid)) continue;
    try {
      const namespace = await Deno.readLink(`/proc/${pid}/ns/mnt`);
      if (known.has(namespace)) continue;
      // Of a process with another root, the table shows only what is below that.
      if (await Deno.readLink(`/proc/${pid}/root`) !== "/") continue;
      const table = await mountTable(pid);
      known.add(namespace);
      found.push(...withBelow(table, meant).map((mount) => ({ ...mount, pid, namespace })));
    } catch {
      // It has ended.
    }
  }
  return found;
}

/** The mounts of a table that are `meant`, and what was mounted below them since, in their order. */
export function withBelow(table: readonly Mount[], meant: (mount: Mount) => boolean): Mount[] {
  const paths: string[] = [];
  return table.filter((mount) => {
    const isMeant = meant(mount);
    if (isMeant) paths.push(mount.path);
    return isMeant || paths.some((path) => isWithin(mount.path, path));
  });
}

/**
 * Where the machine has mounted a device for itself, given the paths of all its mounts: what is on `path` is a
 * part of that, and a stop would end the machine's own processes. Undefined: nowhere.
 *
 * @param isGroups whatever is mounted of it is known to be a group's
 */
export function homeElsewhere(
  paths: readonly string[],
  path: string,
  isGroups: boolean,
): string | undefined {
  if (paths.includes("/")) return "/";
  return !isGroups && paths.indexOf(path) > 0 ? paths[0] : undefined;
}

/** Is this an overlay, as the root of a container is, whose files are kept in this directory? */
export function isKeptIn(directory: string, { type, options }: Mount): boolean {
  return type === "overlay" && options.some((option) => {
    const [key = "", layers = ""] = option.split("=");
    return /^(upper|lower)dir/.test(key) &&
      layers.split(":").some((layer) => isWithin(layer, directory));
  });
}

/** Reads the text of a `mountinfo`. */
export function parseMountTable(text: string): Mount[] {
  return text.split("\n").flatMap((line) => {
    // 36 35 98:0 /mnt1 /mnt2 rw,noatime master:1 - ext3 /dev/root rw,errors=continue
    const [mount = "", system = ""] = line.split(" - ");
    const [, , device, root = "", path, own] = mount.split(" ");
    const [type, source, common] = system.split(" ");
    if (device === undefined || path === undefined || source === undefined) return [];
    return [{
      device,
      root: unescape(root),
      path: unescape(path),
      type: type!,
      source: unescape(source),
      options: `${own},${common}`.split(",").map(unescape),
    }];
  });
}

/** The kernel writes a space as `\040`, and so on, by bytes that are all ASCII. */
function unescape(text: string): string {
  return text.replace(/\\([0-7]{3})/g, (_, octal) => String.fromCharCode(parseInt(octal, 8)));
}

/** Is this path the directory, or below it? */
export function isWithin(path: string, directory: string): boolean {
  return path === directory || path.startsWith(directory === "/" ? directory : `${directory}/`);
}

/** MAJOR:MINOR of a block device's file, as `Deno.stat` describes it. */
export function deviceNumber({ rdev }: Deno.FileInfo): string {
  return majorAndMinor(rdev ?? 0);
}

/** MAJOR:MINOR of the block device on this path, or null if the path does not lead to one. */
export async function blockDeviceNumber(path: string): Promise<string | null> {
  const info = await Deno.stat(path).catch(() => null);
  return info?.isBlockDevice ? deviceNumber(info) : null;
}

/** MAJOR:MINOR of a device's number, as stat(2) gives it. */
export function majorAndMinor(number: number): string {
  const major = Math.floor(number / 256) % 4096;
  const minor = (number % 256) + (Math.floor(number / 2 ** 20) % 4096) * 256;
  return `${major}:${minor}`;
}

/**
 * MAJOR:MINOR of the block device that was mounted. A file system that may have several, such as btrfs, has a
 * number of its own in the table, and names one of them, perhaps not as the configuration does.
 */
export function deviceOf({ device, source }: Mount): string {
  if (!device.startsWith("0:") || !source.startsWith("/dev/")) return device;
  try {
    return deviceNumber(Deno.statSync(source));
  } catch {
    return device;
  }
}
