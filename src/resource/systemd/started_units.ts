/**
 * Remembers what the start of a resource has begun, so that its stop can undo that although the name of
 * the unit now means something else. A unit file may be deleted or renamed, an alias may lead to another
 * unit, and systemd may even lose track of a unit's processes. Each unit's record is a comment in its
 * drop-in, where it survives the agent but not a reboot.
 */

import { errorMessage } from "../../base/errors.ts";
import { mountPointOf } from "../../config/constraints/kind_traits.ts";
import type { ResourceConfig } from "../../config/types.ts";
import { ifExists } from "../../os/best_effort.ts";
import { generationOf, pathOfDevice } from "../../os/disk/block_devices.ts";
import { isClaimed } from "../../os/disk/claimed.ts";
import { deviceOf, isWithin, type Mount, mountTable } from "../../os/disk/mount_table.ts";
import { pause } from "../../os/process/timers.ts";
import type { ResourceContext } from "../kind.ts";
import type { UnitPlace } from "../resource_guard.ts";
import { hasDropIn, recordOf, RUNTIME_UNITS } from "./drop_in.ts";
import { isDown, showUnit, type UnitState } from "./systemctl.ts";
import { unitCgroupName, unitProcessesInAnyHierarchy } from "./unit_processes.ts";

/** The interval at which a device that is still in use is tested, in milliseconds. */
const POLL_MS = 200;

/** The search for stray copies reads the records again and again. */
const reported = new Set<string>();

/** What one unit was given by its start. */
interface Started {
  /** The agent, the group and the resource. */
  readonly owner: string;
  readonly cgroup: string | null;
  /** The block device of a mount unit, unless the machine had already mounted it elsewhere. */
  readonly disk?: Disk | undefined;
}

interface Disk extends Pick<Mount, "root" | "source"> {
  /** MAJOR:MINOR */
  readonly device: string;
  readonly generation: string;
}

/** The units that one resource has started and not stopped, in any agent process. */
export class StartedUnits {
  readonly #owner: string;
  readonly #context: ResourceContext;
  /** This serves if a drop-in could not be written. */
  readonly #known = new Map<string, Started>();

  constructor(id: string, context: ResourceContext) {
    this.#owner = [context.instance, context.group, id].join(" ");
    this.#context = context;
  }

  /** Returns the record for the drop-in of a unit that is running or about to start. */
  async recordFor(state: UnitState): Promise<Started> {
    const path = mountPointOf({ kind: "systemd", unit: state.Id } as ResourceConfig);
    // An adoption may find that the mount has been moved or covered.
    const disk = path === undefined ? undefined : await diskOn(path) ?? this.#read(state.Id)?.disk;
    const record = { owner: this.#owner, cgroup: unitCgroupName(state), disk };
    this.#known.set(state.Id, record);
    return record;
  }

  /** Must follow the removal of the drop-ins. */
  forget(): void {
    this.#known.clear();
  }

  /** The units by their names at the start, with the cgroups that they had. */
  places(): UnitPlace[] {
    return [...this.#records()].map(([Id, { cgroup }]) => (
      { Id, LoadState: "", Slice: "", ControlGroup: cgroup ?? "" }
    ));
  }

  /** The units that those names mean now, and those of all mounts of the recorded devices. */
  async show(signal: AbortSignal): Promise<UnitState[]> {
    const disks = this.#disks();
    const mounts = (disks.length === 0 ? [] : await mountTable()).filter((mount) =>
      disks.some(({ device, root }) => deviceOf(mount) === device && isWithin(mount.root, root))
    );
    const states = [];
    // systemctl takes a mount point for the name of its unit.
    for (const name of [...this.#records().keys(), ...mounts.map(({ path }) => path)]) {
      states.push(await showUnit(name, signal));
    }
    return states;
  }

  /** Whether a unit, a process or a mount is left. */
  async remain(signal: AbortSignal): Promise<boolean> {
    return this.places().some((place) => unitProcessesInAnyHierarchy(place).length > 0) ||
      !(await this.show(signal)).every(isDown) || await this.#heldDisk() !== undefined;
  }

  /** Waits until the kernel has released the unmounted devices that another node may mount. */
  async untilDevicesAreFree(signal: AbortSignal): Promise<void> {
    for (let disk; (disk = await this.#heldDisk()); await pause(POLL_MS, signal)) {
      if (!signal.aborted) continue;
      throw new Error(
        `${disk.source} is still in use, by a lazy unmount or a mount in another namespace`,
      );
    }
  }

  async #heldDisk(): Promise<Disk | undefined> {
    for (const disk of this.#context.requiresFence?.() ? this.#disks() : []) {
      // Another subvolume may be mounted for another resource.
      if ((await mountTable()).some((mount) => deviceOf(mount) === disk.device)) continue;
      const path = await pathOfDevice(disk.device, disk.source);
      if (path === null || await isClaimed(path)) return disk;
    }
    return undefined;
  }

  /** The number of a device may have been given to another disk since. */
  #disks(): Disk[] {
    return [...this.#records().values()].flatMap(({ disk }) => disk ?? [])
      .filter(({ device, generation }) => generationOf(device) === generation);
  }

  /** A unit that another resource has claimed since belongs to that resource. */
  #records(): Map<string, Started> {
    const records = new Map([...this.#known].filter(([unit]) => !hasDropIn(unit)));
    for (const { name } of ifExists(() => [...Deno.readDirSync(RUNTIME_UNITS)]) ?? []) {
      if (!name.endsWith(".d")) continue;
      const unit = name.slice(0, -".d".length);
      const record = this.#read(unit);
      if (record !== undefined) records.set(unit, record);
    }
    return records;
  }

  /** A damaged record, which may be that of another resource, must not make every stop fail. */
  #read(unit: string): Started | undefined {
    try {
      const record = recordOf(unit) as Started | undefined;
      return record?.owner === this.#owner ? record : undefined;
    } catch (error) {
      const text = `Cannot read the drop-in of ${unit}: ${errorMessage(error)}`;
      if (!reported.has(text)) this.#context.log("warning", text);
      reported.add(text);
      return this.#known.get(unit);
    }
  }
}

async function diskOn(path: string): Promise<Disk | undefined> {
  const table = await mountTable();
  const mount = table.findLast((each) => each.path === path);
  if (mount === undefined) return undefined;
  const [device, { root, source }] = [deviceOf(mount), mount];
  const isFirst = table.find((each) => deviceOf(each) === device) === mount;
  const generation = generationOf(device);
  return isFirst && generation !== null ? { device, generation, root, source } : undefined;
}
