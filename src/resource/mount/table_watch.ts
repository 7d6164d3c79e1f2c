/** Reports at once when the mount on a path changes. All groups share one watch of the mount table. */
import { followMountChanges } from "../../os/io/mount_changes.ts";
import { pause } from "../../os/process/timers.ts";
import { deviceOf, type Mount, mountTable, visibleOn } from "../../os/disk/mount_table.ts";

/** Before Linux 5.8, a read of the table can skip entries while other mounts are removed. */
const READS = 3;
/** Limits the processor time on a host whose containers keep changing a large table. */
const PAUSE_MS_PER_MOUNT = 0.05;

interface Watch {
  readonly path: string;
  readonly changed: (visible: Mount | undefined) => void;
  isUnchanged: (visible: Mount | undefined) => boolean;
}

const watches = new Set<Watch>();
let following: AbortController | undefined;

/**
 * Returns a test for whether a mount shows the same files on the same path as this one. A btrfs gets
 * a new virtual number when it is mounted again, and the name of its device may vanish while it is mounted.
 */
export function sameAs(mount: Mount | undefined): (other: Mount | undefined) => boolean {
  if (mount === undefined) return (other) => other === undefined;
  const disk = deviceOf(mount);
  return (other) =>
    other?.path === mount.path && other.root === mount.root &&
    (other.id === mount.id && other.device === mount.device || deviceOf(other) === disk);
}

/**
 * Calls `changed` whenever the path of the mount begins to show other files than before. If
 * the table cannot be read, the mount's health check reports that.
 *
 * @returns a function that ends the watch
 */
export function watchMount(mount: Mount, changed: Watch["changed"]): () => void {
  if (following === undefined) {
    const own = following = new AbortController();
    // The health checks still notice a change that this misses, and the next start watches again.
    followMountChanges(() => compare(own.signal).catch(() => {}), own.signal).catch(() => {
      if (following === own) following = undefined;
    });
  }
  const watch = { path: mount.path, changed, isUnchanged: sameAs(mount) };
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
    differing = differing.filter(({ path, isUnchanged }) => !isUnchanged(visibleOn(path, table)));
  }
  for (const watch of differing) {
    const visible = visibleOn(watch.path, table);
    watch.isUnchanged = sameAs(visible);
    if (watches.has(watch)) watch.changed(visible);
  }
  await pause(PAUSE_MS_PER_MOUNT * table.length, signal);
}
