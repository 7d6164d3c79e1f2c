/** Copies a running guest to another node, where it arrives paused. */
import type { MigrationSettings } from "../../config/types.ts";
import { pause, within } from "../process/process_group.ts";
import type { Enclosure } from "../reach.ts";
import { destroy, qemuOf, stateOf, virsh } from "./domain.ts";

/** How long a cancelled migration may take to end before `virsh` is killed, in milliseconds. */
const CANCEL_PATIENCE = 3_000;
/** How long libvirt may take to continue the guest after a failure, in milliseconds. */
const RECOVERY_PATIENCE = 20_000;
const RETRY_INTERVAL = 200;

/** One migration of the domain `name` to the node `to`. */
export interface Transfer {
  readonly name: string;
  readonly to: string;
  readonly settings: MigrationSettings;
  readonly enclosure: Enclosure | undefined;
}

/**
 * Resolves when the target has the guest's final state and QEMU has exited on this node. That can
 * still happen after `cancel` is aborted. Otherwise it rejects, and the guest continues on this node.
 */
export async function transfer(
  { name, to, settings, enclosure }: Transfer,
  cancel: AbortSignal,
): Promise<void> {
  const qemu = qemuOf(name);
  const over = new AbortController();
  const words = [...settings.options, `--desturi=${settings.uri}`]
    .map((word) => word.replaceAll("{node}", to));
  const command = ["migrate", name, "--live", "--suspend", "--auto-converge", ...words];
  const migrating = virsh(command, over.signal, enclosure).finally(() => over.abort());
  let cancelling = Promise.resolve();
  const onCancel = () => cancelling = abortJob(name, over);
  cancel.addEventListener("abort", onCancel, { signal: over.signal });
  try {
    await migrating;
  } catch (error) {
    await cancelling;
    await recover(name);
    throw error;
  }
  // virsh also reports success if only the removal of the paused original has failed.
  if (qemuOf(name) !== undefined) await destroy(name, qemu);
}

/** Asks libvirt first, because only a `virsh` that exits normally tells where the guest is. */
async function abortJob(name: string, over: AbortController): Promise<void> {
  const timer = setTimeout(() => over.abort("it was cancelled"), CANCEL_PATIENCE);
  while (!over.signal.aborted) {
    // This fails until the job has begun.
    await virsh(["domjobabort", name], over.signal).catch(() => {});
    await pause(RETRY_INTERVAL, over.signal);
  }
  clearTimeout(timer);
}

/**
 * libvirt leaves the guest paused if it cannot tell whether the target has started it. The target
 * never does after a failure.
 */
function recover(name: string): Promise<void> {
  return within(RECOVERY_PATIENCE, async (limit) => {
    while (!limit.aborted && qemuOf(name) !== undefined) {
      const state = await stateOf(name, limit).catch(() => "paused");
      if (!state.startsWith("paused")) return;
      await virsh(["resume", name], limit).catch(() => pause(RETRY_INTERVAL, limit));
    }
  });
}
