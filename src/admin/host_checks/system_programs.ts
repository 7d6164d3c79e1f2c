/** Finds the system's programs and libraries that a configuration needs but a minimal host lacks. */
import { whyNoEnclosure } from "../../backup/attach/enclosure_needs.ts";
import { isBind } from "../../config/groups/bind_mounts.ts";
import { mountOf } from "../../config/groups/mounts.ts";
import type { Config, MountResource, VolumeConfig } from "../../config/types.ts";
import { BUNDLED, usesBundledLibc } from "../../os/bundled_libc.ts";
import { systemGcm } from "../../os/crypto/aes_gcm.ts";
import { toolsOf } from "../../resource/mount/file_systems.ts";
import { systemPath } from "../../resource/process/busybox.ts";
import { findProgram } from "../../resource/process/program.ts";

const FOR_MOUNTS = ["mount", "umount", "find", "stat", "sh"];
const FOR_DEVICES = ["sync", "mktemp", "rmdir"];
const FOR_BINDS = ["realpath"];
const FOR_FREEZING = ["/bin/sh", "cat", "fsfreeze", "grep", "rm", "sync", "timeout"];

/** One message for each configured feature that cannot work on `node`. */
export async function systemProgramFindings(config: Config, node: string): Promise<string[]> {
  const missing = (subject: string, programs: readonly string[]) => {
    const names = programs.filter(isMissing);
    return names.length === 0 ? [] : [
      `${subject}: ${node} does not have ${names.join(", ")}. Install BusyBox with these ` +
      "programs, or util-linux and the GNU tools",
    ];
  };
  const found = mountsOn(config, node).flatMap(([subject, mount]) =>
    missing(subject, [...FOR_MOUNTS, ...isBind(mount) ? FOR_BINDS : FOR_DEVICES])
  );
  for (const { name, snapshots, backup } of volumesOn(config, node)) {
    if (snapshots?.freeze && mountOf(config.groups, name) !== undefined) {
      found.push(...missing(`volumes.${name}.snapshots`, FOR_FREEZING));
    }
    const why = backup?.test && await whyNoEnclosure();
    if (why) found.push(`volumes.${name}.backup.test: on ${node}, ${why}`);
  }
  return found;
}

/** One message for each feature that works on `node`, but with a restriction. */
export function restrictionsOf(config: Config, node: string): string[] {
  const found: string[] = [];
  if (usesBundledLibc()) {
    found.push(
      `bascule uses its bundled ${BUNDLED?.sources[0]} on ${node}. Host names are resolved only ` +
        "with /etc/hosts and DNS, and security updates of glibc require a new bascule executable",
    );
  }
  const guarded = volumesOn(config, node).find(usesCipher);
  if (guarded !== undefined && systemGcm() === null) {
    found.push(
      `volumes.${guarded.name}: ${node} has no libcrypto that was built for glibc, so encrypted ` +
        "or authenticated replication is much slower. If the system uses glibc, install OpenSSL. " +
        "Otherwise, set encrypt = false if the replication network is trusted",
    );
  }
  for (const [subject, mount] of mountsOn(config, node)) {
    const program = isBind(mount) || mount.fsck === "never" ? undefined : missingChecker(mount);
    if (program === undefined) continue;
    found.push(
      `${subject}: ${node} cannot check the file system before mounting it. Install ${program}`,
    );
  }
  return found;
}

function usesCipher({ replicas, shared, encrypt, authenticate }: VolumeConfig): boolean {
  const hasLink = replicas.length > 1 || shared !== undefined;
  return hasLink && (encrypt !== false || authenticate === true);
}

function missingChecker({ type }: MountResource): string | undefined {
  if (type === undefined && isMissing("blkid")) return "blkid, or set the type of the mount";
  const tools = toolsOf(type ?? "ext4");
  return tools?.preen && isMissing(tools.preen[0]!) ? tools.package : undefined;
}

function volumesOn({ volumes }: Config, node: string): VolumeConfig[] {
  return volumes.filter(({ replicas }) => replicas.some((replica) => replica.node === node));
}

function mountsOn({ groups }: Config, node: string): (readonly [string, MountResource])[] {
  return groups.filter(({ candidates }) => candidates.includes(node)).flatMap((
    { name, resources },
  ) =>
    resources.filter((each) => each.kind === "mount")
      .map((mount) => [`groups.${name}: ${mount.id}`, mount] as const)
  );
}

function isMissing(program: string): boolean {
  try {
    findProgram(program, systemPath());
    return false;
  } catch {
    return true;
  }
}
