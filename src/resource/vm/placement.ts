/** Determines whether a file of a guest exists only on this host. */
import { statfs } from "node:fs/promises";
import { dirname } from "node:path";
import { isWithin } from "../../os/disk/mount_table.ts";

/** The `f_type` of statfs(2) for file systems that several hosts mount. GlusterFS uses FUSE. */
const SHARED = {
  nfs: 0x6969,
  ceph: 0xc36400,
  cifs: 0xff534d42,
  smb2: 0xfe534d42,
  gfs2: 0x1161970,
  ocfs2: 0x7461636f,
  gpfs: 0x47504653,
  lustre: 0xbd00bd0,
  fuse: 0x65735546,
};

/** Whether a path is neither on one of the group's mounts nor on a shared file system. It need not exist. */
export async function isHostBound(path: string, mounts: readonly string[]): Promise<boolean> {
  const isMounted = (each: string) => mounts.some((mount) => isWithin(each, mount));
  if (isMounted(path)) return false;
  try {
    const real = await Deno.realPath(path);
    return !isMounted(real) && !Object.values(SHARED).includes((await statfs(real)).type);
  } catch {
    return dirname(path) === path || await isHostBound(dirname(path), mounts);
  }
}
