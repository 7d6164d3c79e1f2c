/** Runs the test of one cluster in a separate process, and removes whatever that process leaves. */
import { makeCgroup } from "../../src/os/process/cgroup.ts";
import { basculeExecutable } from "../executable.ts";
import { whyNot } from "../needs.ts";
import { namespacesMissing } from "../os/namespace.ts";
import { destroyCgroup } from "./host/host.ts";
import type { Result, Settings } from "./settings.ts";
import { becomes } from "./waiting.ts";

const PROGRAMS = [
  "cc",
  "debootstrap",
  "filefrag",
  "nft",
  "mkfs.ext4",
  "openssl",
  "qemu-io",
  "redis-server",
  "systemctl",
  "ssh",
  "/usr/sbin/sshd",
  "/usr/bin/python3",
];

/** Returns why this machine cannot run the soak test, or undefined if it can. */
export function soakMissing(): string | undefined {
  return namespacesMissing(PROGRAMS) ?? whyNot([], [
    `losetup --find; test -w /dev/fuse; grep -qw overlay /proc/filesystems || modprobe overlay
    group=$(mktemp -dp "$(findmnt -fnt cgroup2 -o TARGET)")
    trap 'rmdir "$group"' EXIT; test -e "$group/cgroup.kill"`,
    "loop devices, FUSE, overlays and the cgroups of Linux 5.14",
  ]);
}

/** Tests one cluster. Throws if the test is aborted. */
export async function launch(settings: Settings, signal?: AbortSignal): Promise<Result> {
  const program = `${import.meta.dirname}/one_cluster.ts`;
  return JSON.parse(await runApart(program, settings, signal));
}

/**
 * Runs a program in namespaces of its own. Its arguments are `settings` as JSON, a directory and a
 * cgroup. Returns the file `result` that it has written to that directory.
 */
export async function runApart(
  program: string,
  settings: unknown,
  signal?: AbortSignal,
): Promise<string> {
  await basculeExecutable();
  const cgroup = makeCgroup(`soak-${crypto.randomUUID().slice(0, 8)}`).directory;
  const scratch = await Deno.makeTempDir({ prefix: "soak-" });
  try {
    const child = new Deno.Command("unshare", {
      args: [
        ...["--net", "--mount", "--propagation", "slave", Deno.execPath(), "run", "-A"],
        ...[program, JSON.stringify(settings), scratch, cgroup],
      ],
      env: { TMPDIR: scratch, NO_PROXY: "*" },
      stdin: "piped",
      ...(signal && { signal }),
    }).spawn();
    const { code } = await child.status;
    await child.stdin.close();
    if (code !== 0) throw new Error(`the test was aborted with exit code ${code}`);
    return await Deno.readTextFile(`${scratch}/result`);
  } finally {
    await destroyCgroup(cgroup);
    // After an abort, the guardian of the network is removing the same files.
    const remove = () => Deno.remove(scratch, { recursive: true }).then(() => true, () => false);
    await becomes(10_000, remove);
  }
}
