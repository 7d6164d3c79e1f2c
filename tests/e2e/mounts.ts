/** File systems on an export, mounted through FUSE and a loop device: this kernel may have no nbd. */
import { run } from "./network.ts";
import type { Node } from "./node.ts";
import { whyNot } from "../needs.ts";

/** The programs that these mounts need, in addition to those of the file system. */
export const MOUNT_TOOLS = ["nbdfuse", "fusermount3", "mount", "losetup", "unshare"];

/** The NBD URI of the volume `data` on a node. */
export function uri(node: Node): string {
  return `nbd+unix:///data?socket=${node.socket}`;
}

/**
 * Shell commands that expose the export `$uri` as the file `fuse/nbd`, served by the process
 * `$nbd`.
 *
 * That process has its own mount namespace. If it shared one with a file system mounted from the
 * file, it could be the last to exit when everything is killed. It would then unmount a file system
 * that it serves itself and deadlock, which also blocks every program that lists loop devices.
 */
export const SERVE_FILE = serveFile('"$uri"');

/**
 * Like {@linkcode SERVE_FILE}, but through nbdkit, which queues requests and reconnects once a
 * second.
 */
export const SERVE_FILE_RECONNECTING = serveFile(
  '--command nbdkit --single --exit-with-parent --filter=retry nbd uri="$uri" ' +
    "retries=60 retry-delay=1 retry-exponential=no",
);

function serveFile(source: string): string {
  return `mkdir -p fuse mnt
mountpoint -q fuse || { mount --bind fuse fuse; mount --make-shared fuse; }
setsid unshare --mount --propagation unchanged nbdfuse fuse ${source} >>nbdfuse.log 2>&1 & nbd=$!
for _ in $(seq 600); do [ -e fuse/nbd ] && break; kill -0 $nbd; sleep 0.1; done`;
}

/** Returns a shell command that runs `prepare`, mounts the export on `$m`, and runs `work`. */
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

/**
 * Lists the missing prerequisites for mounting a file system, in the form that `e2eTest` accepts.
 */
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
