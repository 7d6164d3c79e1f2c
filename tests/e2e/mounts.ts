/** File systems on an export, mounted through FUSE and a loop device: this kernel may have no nbd. */
import { run } from "./network.ts";
import type { Node } from "./node.ts";
import { whyNot } from "../needs.ts";

/** What a mount takes, beside the programs of the file system. */
export const MOUNT_TOOLS = ["nbdfuse", "fusermount3", "mount", "losetup", "unshare"];

/** The export of volume data on a node. */
export function uri(node: Node): string {
  return `nbd+unix:///data?socket=${node.socket}`;
}

/**
 * Shell commands that show the export `$uri` as the file `fuse/nbd`, served by the process `$nbd`.
 *
 * That one lives in a mount namespace of its own. In the one of a file system that is mounted from the file it
 * could be the last to go when everything is killed: it would unmount what it serves itself, and wait for
 * itself for ever, as would whoever looks at loop devices on this machine.
 */
export const SERVE_FILE = serveFile('"$uri"');

/** The same through nbdkit, which connects anew once a second while its requests wait. */
export const SERVE_FILE_PATIENTLY = serveFile(
  '--command nbdkit --single --exit-with-parent --filter=retry nbd uri="$uri" ' +
    "retries=60 retry-delay=1 retry-exponential=no",
);

function serveFile(source: string): string {
  return `mkdir -p fuse mnt
mountpoint -q fuse || { mount --bind fuse fuse; mount --make-shared fuse; }
setsid unshare --mount --propagation unchanged nbdfuse fuse ${source} >>nbdfuse.log 2>&1 & nbd=$!
for _ in $(seq 600); do [ -e fuse/nbd ] && break; kill -0 $nbd; sleep 0.1; done`;
}

/** Mounts the export, as a shell on the node; `$m` is the mount. */
export function mounted(node: Node, prepare: string, work: string): string[] {
  const script = `set -e
    cd "$1"; uri=$2
    ${SERVE_FILE}
    ${prepare}
    mount -o loop fuse/nbd mnt
    m=mnt
    ${work}`;
  return ["sh", "-c", script, "sh", node.directory, uri(node)];
}

/** What this machine lacks for mounting a file system, in the form that `e2eTest` accepts. */
export async function mountMissing(type: string): Promise<string[]> {
  if (Deno.uid() !== 0) return ["root"];
  if (whyNot([`mkfs.${type}`]) !== undefined) return [`mkfs.${type}`];
  const test = "f=$(mktemp) && truncate -s 400M $f && " +
    `mkfs.${type} -q $f && d=$(mktemp -d) && mount -o loop $f $d; code=$?; ` +
    "umount $d; rm -rf $f $d; exit $code";
  try {
    Deno.openSync("/dev/fuse", { read: true, write: true }).close();
    const { code } = await run(["unshare", "--mount", "sh", "-c", test]);
    return code === 0 ? [] : [`loop mounts of ${type}`];
  } catch {
    return ["/dev/fuse"];
  }
}
