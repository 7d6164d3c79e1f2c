/** What the main thread keeps about one local replica. */
import type { VolumeConfig } from "../../config/types.ts";
import type { VolumeOrder, VolumeReport } from "../../volume/types.ts";
import type { VolumeWorker } from "../dataplane/control/handle.ts";
import type { KernelDevice } from "./kernel_device.ts";

/** A volume with its data plane, which is null while the disk is not open. */
export interface Managed {
  config: VolumeConfig;
  readonly device: KernelDevice | null;
  worker: VolumeWorker | null;
  report: VolumeReport | null;
  failure: string | null;
  timer: ReturnType<typeof setTimeout> | null;
  /** Until a disk that fails next is taken again, milliseconds. */
  reattachAfter: number;
  promotion: Waiter<void> | null;
  demotion: Waiter<{ clean: boolean }> | null;
  /** The newest record and lease, told again to a Worker that starts later. */
  record: Extract<VolumeOrder, { type: "record" }> | null;
}

interface Waiter<T> {
  resolve(value: T): void;
  reject(reason: Error): void;
}
