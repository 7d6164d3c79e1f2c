/** A resource that mounts ext4 on the volume, for machines that have no kernel device for it. */
import { MOUNT_TOOLS, mountMissing, SERVE_FILE_RECONNECTING } from "./mounts.ts";
import { must } from "./network.ts";
import type { Node } from "./node.ts";

export const NEEDS = [...MOUNT_TOOLS, "nbdkit", "flock", ...await mountMissing("ext4")];
/** The parent of a node's directory is shared by all nodes. */
export const shell = (script: string) =>
  JSON.stringify(["sh", "-c", `cd "$BASCULE_RUNTIME_DIR/.."\n${script}`]);

const MOUNT = `set -e; uri="nbd+unix:///data?socket=$PWD/run/data.sock"
${SERVE_FILE_RECONNECTING}
blkid -p fuse/nbd >/dev/null || mkfs.ext4 -q fuse/nbd
mount -o loop fuse/nbd mnt`;
const UNMOUNT = `! mountpoint -q mnt || umount mnt || exit
while mountpoint -q fuse; do umount fuse; done`;

/** Mounts the volume on `mnt` in the directory of the node. */
export const FILES =
  `{ kind = "command", name = "files", start = ${shell(MOUNT)}, stop = ${shell(UNMOUNT)}, ` +
  `status = ${shell("mountpoint -q mnt || exit 3")}, start_timeout = "60s" }`;

/** Each agent process would otherwise get a mount namespace of its own. */
export async function keepMounts(node: Node): Promise<void> {
  const pid = await must([...node.enter, "sh", "-c", "setsid sleep 600 >/dev/null 2>&1 & echo $!"]);
  node.enter = ["nsenter", "--mount", "--net", "--target", pid.trim()];
}
