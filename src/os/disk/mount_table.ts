/**
 * Reads the kernel's mount table (proc_pid_mountinfo(5)). This does not access any mounted file
 * system, so an unresponsive disk cannot block it.
 */

/** An entry of the mount table, which may be a bind mount. */
export interface Mount {
  /** Unique among the mounts that exist, including those that were unmounted lazily. */
  readonly id: string;
  readonly parentId: string;
  /** MAJOR:MINOR of the device. File systems such as btrfs report a virtual device. */
  readonly device: string;
  /** The place in the file system that is mounted. It is `/` except for bind mounts and subvolumes. */
  readonly root: string;
  readonly path: string;
  /** The file system type. */
  readonly type: string;
  /** The device name that was passed to mount(8). */
  readonly source: string;
  /** Options of the mount and of the file system itself. */
  readonly options: readonly string[];
}

/**
 * Returns the mounts that a process sees, by default this process. Of several mounts on one path,
 * the last is the visible one.
 */
export async function mountTable(pid: number | "self" = "self"): Promise<Mount[]> {
  return parseMountTable(await Deno.readTextFile(`/proc/${pid}/mountinfo`));
}

/**
 * Returns the mount that is visible on a mount point. If a mount on a parent directory hides all
 * mounts on that path, it returns the hiding mount.
 */
export function visibleOn(path: string, table: readonly Mount[]): Mount | undefined {
  // A mount over "/" does not change the root directory of a running process.
  const above = table.filter((each) => each.path !== "/" && isWithin(path, each.path));
  const coverOf = (mount: Mount | undefined, depth = 0): Mount | undefined =>
    mount === undefined || depth > above.length
      ? undefined
      : above.find((each) =>
        each.parentId === mount.parentId && each.path.length < mount.path.length
      ) ?? coverOf(above.find(({ id }) => id === mount.parentId), depth + 1);
  const there = above.filter((each) => each.path === path);
  return there.findLast((each) => !coverOf(each)) ?? coverOf(there.at(-1));
}

/** A mount in a mount namespace that is not this process's. */
export interface ForeignMount extends Mount {
  /** A process in that namespace. */
  readonly pid: number;
  /** The name of the namespace in /proc. */
  readonly namespace: string;
}

/** The mount namespace of this process, as /proc names it. */
export async function ownNamespace(): Promise<string> {
  return await Deno.readLink("/proc/self/ns/mnt");
}

/**
 * Returns the mounts that match `meant` in all other mount namespaces, each followed by the mounts
 * below it. An unmount in this namespace does not propagate to private mounts, as in most
 * containers, so they keep the file system alive.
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
      // Skip chrooted processes, whose tables list only the mounts below their root.
      if (await Deno.readLink(`/proc/${pid}/root`) !== "/") continue;
      const table = await mountTable(pid);
      known.add(namespace);
      found.push(...withSubmounts(table, meant).map((mount) => ({ ...mount, pid, namespace })));
    } catch {
      // The process has exited.
    }
  }
  return found;
}

/** Returns the mounts that match `meant` and the later mounts below them, in table order. */
export function withSubmounts(table: readonly Mount[], meant: (mount: Mount) => boolean): Mount[] {
  const paths: string[] = [];
  return table.filter((mount) => {
    const isMeant = meant(mount);
    if (isMeant) paths.push(mount.path);
    return isMeant || paths.some((path) => isWithin(mount.path, path));
  });
}

/**
 * Given all mount points of a device, returns the one at which the machine uses the device for
 * itself, or undefined. In that case, `path` shows a part of the machine's file system, and a stop
 * would kill unrelated processes.
 *
 * @param isGroups whether all mounts of the device are known to belong to a group
 */
export function systemMountPoint(
  paths: readonly string[],
  path: string,
  isGroups: boolean,
): string | undefined {
  if (paths.includes("/")) return "/";
  return !isGroups && paths.indexOf(path) > 0 ? paths[0] : undefined;
}

/** Whether a mount is an overlay, such as a container's root, with a layer inside `directory`. */
export function isOverlayOn(directory: string, { type, options }: Mount): boolean {
  return type === "overlay" && options.some((option) => {
    const [key = "", layers = ""] = option.split("=");
    return /^(upper|lower)dir/.test(key) &&
      layers.split(":").some((layer) => isWithin(layer, directory));
  });
}

/** Parses the content of a `mountinfo` file. */
export function parseMountTable(text: string): Mount[] {
  return text.split("\n").flatMap((line) => {
    // For example: 36 35 98:0 /mnt1 /mnt2 rw,noatime master:1 - ext3 /dev/root rw,errors=continue
    const [mount = "", system = ""] = line.split(" - ");
    const [id = "", parentId = "", device, root = "", path, own] = mount.split(" ");
    const [type, source, common] = system.split(" ");
    if (device === undefined || path === undefined || source === undefined) return [];
    return [{
      id,
      parentId,
      device,
      root: unescapeOctal(root),
      path: unescapeOctal(path),
      type: type!,
      source: unescapeOctal(source),
      options: `${own},${common}`.split(",").map(unescapeOctal),
    }];
  });
}

/**
 * Decodes the kernel's octal escapes, such as `\040` for a space. Only ASCII characters are
 * escaped.
 */
export function unescapeOctal(text: string): string {
  return text.replace(/\\([0-7]{3})/g, (_, octal) => String.fromCharCode(parseInt(octal, 8)));
}

/** Whether `path` is `directory` or lies below it. */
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

/** Formats a device number from stat(2) as MAJOR:MINOR. */
export function majorAndMinor(number: number): string {
  const major = Math.floor(number / 256) % 4096;
  const minor = (number % 256) + (Math.floor(number / 2 ** 20) % 4096) * 256;
  return `${major}:${minor}`;
}

/**
 * Returns MAJOR:MINOR of the mounted block device. A multi-device file system such as btrfs has a
 * virtual number in the table, so its source is looked up. That source may be spelled differently
 * from the configuration.
 */
export function deviceOf({ device, source }: Mount): string {
  if (!device.startsWith("0:") || !source.startsWith("/dev/")) return device;
  try {
    return deviceNumber(Deno.statSync(source));
  } catch {
    return device;
  }
}
