/**
 * The block device of a `mount` resource.
 *
 * The configured name is usually a link that udev may remove, or point to a clone, while the file
 * system is mounted. The name therefore only selects the device for a start. From then on, the
 * resource follows the device's number, until the kernel has released that device. A file in the
 * runtime directory passes the number to the next agent process, because the mount table does not
 * show a file system that was unmounted lazily.
 */
import type { MountResource } from "../../config/types.ts";
import { generationOf, pathOfDevice } from "../../os/disk/block_devices.ts";
import { isClaimed } from "../../os/disk/claimed.ts";
import {
  blockDeviceNumber,
  deviceOf,
  type Mount,
  mountTable,
  systemMountPoint,
} from "../../os/disk/mount_table.ts";
import { type FileUser, holdersOf } from "./file_users.ts";
import { BootRecord } from "../boot_record.ts";
import type { ResourceContext, VolumeDevice } from "../kind.ts";
import { boundedQuery } from "../process/bounded_query.ts";
import { fileNameOf } from "../process/output/file_name.ts";

/** The device that a start has taken. */
interface Recorded {
  /** The configured name at that start. */
  readonly name: string;
  /** MAJOR:MINOR of the block device. */
  readonly number: string;
  readonly generation: string | null;
  /** Its entry in the mount table. The number there is virtual for btrfs. */
  readonly shown?: Pick<Mount, "device" | "type" | "source">;
}

const isVirtual = (number: string) => number.startsWith("0:");

/** Identifies the device of one mount. A volume needs no record, because the agent connects it. */
export class MountDevice {
  /**
   * Whether the resource has mounted the device or begun to. If so, a stop must end every use of the
   * device by the kernel.
   */
  isTaken = false;
  readonly #config: MountResource;
  readonly #context: ResourceContext;
  readonly #record: BootRecord<Recorded>;
  /** Whether the mount table must replace a missing record. */
  #isAdopting = false;
  #hasWarned = false;
  /** The virtual device number that the files of a mounted btrfs report. */
  #numberOfFiles: number | undefined;

  /** Like `isClaimed`, but true if the answer is late. */
  readonly isHeld = boundedQuery(() => this.isClaimed(), true);

  constructor(config: MountResource, context: ResourceContext) {
    this.#config = config;
    this.#context = context;
    const path = context.runtimeDir && `${context.runtimeDir}/disk.${fileNameOf(config.path)}`;
    this.#record = new BootRecord(path, context.log);
  }

  /** The volume's device, or undefined if this resource does not mount a volume. */
  get volume(): VolumeDevice | undefined {
    const { volume } = this.#config;
    return volume === undefined ? undefined : this.#context.volumes(volume).device?.() ?? undefined;
  }

  /** Null if the volume has no device now, since its former device may have a new owner. */
  get #name(): string | null {
    const device = this.volume;
    return device === undefined ? this.#config.device : device.path;
  }

  /** The previous agent process has left the file system mounted. */
  inherit(): void {
    this.#isAdopting = true;
  }

  /** A path that leads to the device now, or null. */
  async path(): Promise<string | null> {
    const recorded = await this.#current();
    if (recorded === undefined) return this.#name;
    return await pathOfDevice(
      recorded.number,
      recorded.name,
      recorded.shown?.source ?? recorded.name,
    );
  }

  /**
   * Whether the kernel holds the device, even for a file system that is still being mounted or
   * written back, or was unmounted lazily.
   */
  async isClaimed(): Promise<boolean> {
    const [number, path] = [await this.#number(), await this.path()];
    if (number === null) return false;
    // A device that exists, but cannot be opened, is not known to be free.
    return path === null ? generationOf(number) !== null : await isClaimed(path);
  }

  /** Returns a predicate that matches the mounts of the device. */
  async matcher(): Promise<(mount: Mount) => boolean> {
    const [recorded, number] = [await this.#current(), await this.#number()];
    const name = this.#name;
    // The kernel reuses a virtual number at once, so it counts only while the mount is in place.
    const isPlaced = recorded && isVirtual(recorded.shown?.device ?? "") &&
      await this.#isPlaced(recorded);
    return (mount) =>
      isPlaced ? mount.device === recorded.shown!.device : deviceOf(mount) === number ||
        mount.source === name && (recorded === undefined || isVirtual(deviceOf(mount)));
  }

  /** Where the machine uses the device for itself, or undefined. `isOurs` is from `matcher`. */
  systemMountPoint(table: readonly Mount[], isOurs: (mount: Mount) => boolean): string | undefined {
    const { path, volume } = this.#config;
    const paths = table.filter(isOurs).map((mount) => mount.path);
    return systemMountPoint(paths, path, volume !== undefined || this.isTaken);
  }

  /** Whether a mount shows the device to which the name leads now, which need not be the recorded one. */
  async isNamed(mount: Mount): Promise<boolean> {
    const name = this.#name;
    return name !== null && deviceOf(mount) === await blockDeviceNumber(name);
  }

  /** Records the named device, before a start lets any program use it. */
  async record(): Promise<void> {
    const number = await blockDeviceNumber(this.#config.device);
    if (number !== null) this.#store(number);
  }

  /** Records the device of the mount that a start has made or found. */
  async confirm(mount: Mount): Promise<void> {
    const shown = deviceOf(mount);
    const number = isVirtual(shown) ? await this.#number() : shown;
    if (number !== null) this.#store(number, mount);
    this.#numberOfFiles = undefined;
    if (mount.type !== "btrfs") return;
    // Do not await this, because the file system may be frozen. Without it, a search finds fewer users.
    Deno.stat(mount.path).then(({ dev }) => this.#numberOfFiles = dev, () => {});
  }

  /** The processes that have files open on the device, even after a lazy unmount. */
  async holders(complain: (text: string) => void): Promise<FileUser[]> {
    const path = await this.path();
    if (path === null) return [];
    // Once the file system is gone, its virtual device number may be reused by another.
    return await holdersOf(path, complain, await this.isHeld() ? this.#numberOfFiles : undefined);
  }

  /** Follows the name again if the kernel has released the device. Returns whether that is a change. */
  async release(): Promise<boolean> {
    const recorded = await this.#current();
    if (recorded === undefined || await this.#isPlaced(recorded) || await this.isHeld()) {
      return false;
    }
    if (this.#recorded === recorded) this.#forget();
    return true;
  }

  /** Logs once if the next start would not find the mounted device. */
  async checkName({ source }: Mount): Promise<void> {
    const { id, device } = this.#config;
    const [named, own] = [await blockDeviceNumber(device), await this.#number()];
    // Every member of a btrfs leads to the same file system.
    const isMember = named !== null && isVirtual(this.#recorded?.shown?.device ?? "");
    const isLost = this.#recorded !== undefined && named !== own && !isMember;
    const [isNew, { node, log }] = [isLost && !this.#hasWarned, this.#context];
    this.#hasWarned = isLost;
    if (!isNew) return;
    const next = named === null ? "fail" : "mount another device";
    log(
      "warning",
      `${id}: ${device} no longer leads to ${source}, which stays mounted. The next start on ` +
        `${node} would ${next}. Check the devices with "lsblk"`,
    );
  }

  /**
   * Whether this node may still write to the disk. Without a record and a name, any disk on the
   * mount point may be the shared one.
   */
  async mayBeWritten(): Promise<boolean> {
    if (this.#config.volume !== undefined) return false;
    if (await this.#number() !== null) return await this.isHeld();
    return (await this.#disksOnPath()).length > 0;
  }

  async #number(): Promise<string | null> {
    const name = this.#name;
    return (await this.#current())?.number ??
      (name === null ? null : await blockDeviceNumber(name));
  }

  async #current(): Promise<Recorded | undefined> {
    if (this.volume !== undefined) return undefined;
    if (this.#isAdopting) await this.#adopt();
    if (isVirtual(this.#recorded?.shown?.device ?? "")) await this.#followMember();
    const recorded = this.#recorded;
    if (recorded === undefined) return undefined;
    // The number of a device that no agent saw released may belong to another disk by now.
    const isReused = (generationOf(recorded.number) ?? recorded.generation) !== recorded.generation;
    if (isReused && !await this.#isPlaced(recorded) && this.#recorded === recorded) this.#forget();
    return this.#recorded;
  }

  /** A mounted btrfs can give up the recorded disk, and the mount table then shows another member. */
  async #followMember(): Promise<void> {
    const [disks, shown] = [await this.#disksOnPath(), this.#recorded?.shown];
    const mount = disks.find(({ device, type }) => device === shown?.device && type === shown.type);
    if (mount && mount.source !== shown!.source) this.#store(deviceOf(mount), mount);
  }

  /** Later mounts on the path only cover the one that a start has made. */
  async #adopt(): Promise<void> {
    const [mount] = await this.#disksOnPath();
    // An older version may have mounted the named device since the record was written.
    const isOurs = mount && (await this.isNamed(mount) || this.#recorded === undefined);
    if (isOurs) this.#store(deviceOf(mount), mount);
    this.#isAdopting = false;
  }

  async #disksOnPath(): Promise<Mount[]> {
    const { path } = this.#config;
    return (await mountTable()).filter((each) => each.path === path && !isVirtual(deviceOf(each)));
  }

  async #isPlaced({ number, shown }: Recorded): Promise<boolean> {
    return (await mountTable()).some(({ path, device, type }) =>
      path === this.#config.path &&
      (device === number || device === shown?.device && type === shown.type)
    );
  }

  get #recorded(): Recorded | undefined {
    const { value } = this.#record;
    return value?.name === this.#config.device ? value : undefined;
  }

  #store(number: string, mount?: Mount): void {
    if (this.volume !== undefined) return;
    const shown = mount && { device: mount.device, type: mount.type, source: mount.source };
    const generation = generationOf(number);
    this.#record.set({ name: this.#config.device, number, generation, ...(shown && { shown }) });
  }

  #forget(): void {
    this.isTaken = false;
    this.#record.set(null);
  }
}
