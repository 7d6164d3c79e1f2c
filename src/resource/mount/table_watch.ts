/** Reports at once when the mount on a path changes. All groups share one watch of the mount table. */
import { followMountChanges } from "../../os/io/mount_changes.ts";
import { pause } from "../../os/process/timers.ts";
import { type Mount, mountTable } from "../../os/disk/mount_table.ts";

/** Before Linux 5.8, a read of the table can skip entries while other mounts are removed. */
const READS = 3;
/** Limits the processor time on a host whose containers keep changing a large table. */
const PAUSE_MS_PER_MOUNT = 0.05;

interface Watch {
  readonly mount: Mount;
  readonly changed: (visible: Mount | undefined, isSame: boolean) => void;
  isSame: boolean;
}

const watches = new Set<Watch>();
let following: AbortController | undefined;

/** Returns the mount that is visible on a path. */
export function visibleOn(path: string, table: readonly Mount[]): Mount | undefined {
  return table.findLast((mount) => mount.path === path);
}

/**
 * Calls `changed` when the mount is unmounted or covered, and when its files are visible again. If
 * the table cannot be read, the mount's health check reports that.
 *
 * @returns a function that ends the watch
 */
export function watchMount(mount: Mount, changed: Watch["changed"]): () => void {
  if (following === undefined) {
    const own = following = new AbortController();
    followMountChanges(() => compare(own.signal).catch(() => {}), own.signal).catch(() => {
      if (following === own) following = undefined;
    });
  }
  const watch = { mount, changed, isSame: true };
  watches.add(watch);
  return () => {
    if (!watches.delete(watch) || watches.size > 0) return;
    following?.abort("closed");
    following = undefined;
  };
}

async function compare(signal: AbortSignal): Promise<void> {
  let [differing, table] = [[...watches], [] as Mount[]];
  for (let read = 0; read < READS && differing.length > 0; read++) {
    table = await mountTable();
    differing = differing.filter(({ mount: { path, device, root }, isSame }) => {
      const visible = visibleOn(path, table);
      return isSame !== (visible?.device === device && visible.root === root);
    });
  }
  for (const watch of differing) {
    watch.isSame = !watch.isSame;
    if (watches.has(watch)) watch.changed(visibleOn(watch.mount.path, table), watch.isSame);
  }
  await pause(PAUSE_MS_PER_MOUNT * table.length, signal);
}
