/** The main thread's state for one local replica. */
import { aboutVolume } from "../../base/phrases.ts";
import type { VolumeConfig } from "../../config/types.ts";
import type { ReplicaCommand, VolumeReport } from "../../volume/types.ts";
import type { VolumeWorker } from "../../dataplane/control/handle.ts";
import { type LocalReadMemory, localReadMemory } from "../../dataplane/control/local_read_cell.ts";
import { KernelDevice } from "./kernel_device.ts";
import type { VolumesInit } from "./volume_ports.ts";
import type { LogEvent } from "../../protocol/messages.ts";
import { deviceSettings } from "./device_settings.ts";
import type { NbdExport } from "../../nbd/mod.ts";

/** A volume with its data plane, which is null while the disk is not open. */
export interface ManagedVolume {
  config: VolumeConfig;
  device: KernelDevice | null;
  /** The export, while the Worker serves it. */
  served: NbdExport | null;
  /** The volume is no longer configured, so its Worker is not started again. */
  isRemoved: boolean;
  /** The replica itself serves the export and the device. A shared one does so only while stopped. */
  isDirect: boolean;
  worker: VolumeWorker | null;
  /** Present if the volume is shared. */
  readonly localReads: LocalReadMemory | undefined;
  report: VolumeReport | null;
  failure: string | null;
  timer: ReturnType<typeof setTimeout> | null;
  /** Milliseconds to wait before reopening the disk after its next failure. */
  reattachAfter: number;
  promotion: Waiter<void> | null;
  demotion: Waiter<{ clean: boolean }> | null;
  /** The newest record, which is replayed to a Worker that starts later. */
  record: Extract<ReplicaCommand, { type: "record" }> | null;
}

interface Waiter<T> {
  resolve(value: T): void;
  reject(reason: Error): void;
}

/** A disk that has failed is tried again after this many milliseconds at first. */
export const REATTACH_FIRST = 5000;

/** A replica whose disk is not open yet. */
export function createManagedVolume(
  config: VolumeConfig,
  device: KernelDevice | null,
): ManagedVolume {
  return {
    config,
    device,
    isDirect: config.shared === undefined,
    served: null,
    isRemoved: false,
    worker: null,
    localReads: config.shared && localReadMemory(),
    report: null,
    failure: null,
    timer: null,
    reattachAfter: REATTACH_FIRST,
    promotion: null,
    demotion: null,
    record: null,
  };
}

/**
 * The kernel's device for a volume, or null if it has never had one. An `existing` device is kept,
 * because it may still be in use, and gets the new settings for its next connection.
 */
export function createDevice(
  { config, node }: VolumesInit,
  volume: VolumeConfig,
  note: (note: LogEvent) => void,
  existing: KernelDevice | null = null,
): KernelDevice | null {
  const { name } = volume;
  const settings = deviceSettings(config, node, volume);
  if (existing !== null) {
    existing.settings = settings ?? existing.settings;
    return existing;
  }
  return settings && new KernelDevice(settings, (level, rule, text) => {
    note({ level, rule, node, text: aboutVolume(name, text), known: { volume: name } });
  });
}
