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
  shown: string;
}

const watches = new Set<Watch>();
let following: AbortController | undefined;

/** Is equal for two mounts that show the same files on the same path. */
export function identityOf(mount: Mount | undefined): string {
  return JSON.stringify(mount ? [mount.path, deviceOf(mount), mount.root] : null);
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
    followMountChanges(() => compare(own.signal).catch(() => {}), own.signal).catch(() => {
      if (following === own) following = undefined;
    });
  }
  const watch = { path: mount.path, changed, shown: identityOf(mount) };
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
    differing = differing.filter(({ path, shown }) => identityOf(visibleOn(path, table)) !== shown);
  }
  for (const watch of differing) {
    const visible = visibleOn(watch.path, table);
    watch.shown = identityOf(visible);
    if (watches.has(watch)) watch.changed(visible);
  }
  await pause(PAUSE_MS_PER_MOUNT * table.length, signal);
}
