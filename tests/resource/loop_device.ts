/** Loop devices with file systems, for the tests of mounts. */

import { whyNot } from "../needs.ts";
import { must, run } from "../e2e/network.ts";

/** A loop device with a file system, and its mount point. */
export interface LoopDevice {
  readonly device: string;
  readonly path: string;
  /** A directory outside that file system, for the test's other files. */
  readonly directory: string;
}

/**
 * Returns the reason why this machine cannot mount a file system of this type, or null if it can.
 */
async function missing(type: string): Promise<string | null> {
  const reason = whyNot(["root", "losetup", "mount", "find", "blkid", `mkfs.${type}`]);
  if (reason !== undefined) return reason;
  const script = "f=$(mktemp) && truncate -s 400M $f && " +
    `mkfs.${type} -q $f && d=$(mktemp -d) && mount -o loop $f $d; code=$?; umount $d; rm -rf $f $d; ` +
    "exit $code";
  const { code } = await run(["unshare", "--mount", "sh", "-c", script]);
  return code === 0 ? null : `needs loop mounts of ${type}`;
}

const found = new Map<string, Promise<string | null>>();

/**
 * Registers a test with a loop device that has this file system. All its mounts are removed
 * afterwards.
 */
export async function deviceTest(
  type: "ext4" | "xfs" | "btrfs",
  name: string,
  body: (loop: LoopDevice) => Promise<void>,
  programs: readonly string[] = [],
): Promise<void> {
  if (!found.has(type)) found.set(type, missing(type));
  const why = whyNot(programs) ?? await found.get(type);
  if (why) return Deno.test.ignore(`not run here (${why}): ${name}`, () => {});
  Deno.test(name, async () => {
    const directory = await Deno.makeTempDir({ prefix: "bascule mount " });
    const path = `${directory}/mnt`;
    const image = `${directory}/image`;
    let device: string | undefined;
    try {
      // Concurrent tests may copy these mounts into their namespaces. A shared mount propagates the
      // unmounts to those copies.
      await must(["mount", "--bind", "--make-shared", directory, directory]);
      await Deno.mkdir(path);
      await must(["truncate", "--size=400M", image]);
      await must([`mkfs.${type}`, "-q", image]);
      device = (await must(["losetup", "--find", "--show", image])).trim();
      await body({ device, path, directory });
    } finally {
      while ((await run(["umount", "--lazy", path])).code === 0);
      if (device !== undefined) await must(["losetup", "--detach", device]);
      await run(["umount", "--lazy", directory]);
      await Deno.remove(directory, { recursive: true });
    }
  });
}
