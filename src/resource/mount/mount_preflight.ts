/** Finds in advance the reasons for which a mount would be refused. */
import type { MountResource } from "../../config/types.ts";
import type { ResourceContext } from "../kind.ts";
import { type Earlier, mayAppear, mayBringAnything } from "../preflight.ts";
import { missingPrograms } from "../process/program_needs.ts";
import { toolsOf } from "./file_systems.ts";
import {
  checkBindPath,
  checkBlockDevice,
  checkMountPoint,
  whyKindsDiffer,
  whyOccupied,
} from "./mount_needs.ts";
import { mountTable } from "../../os/disk/mount_table.ts";

/** The preflight of a mount of a device. */
export async function preflightMount(
  { path, device, volume, type, fsck }: MountResource,
  context: ResourceContext,
  before: Earlier,
): Promise<void> {
  const tools = fsck === "always" ? toolsOf(type) : undefined;
  if (tools !== undefined && (await missingPrograms([tools.check], [])).length > 0) {
    throw new Error(
      `cannot find ${tools.check[0]}. Install ${tools.package}, or remove fsck = "always"`,
    );
  }
  if (before.some(mayBringAnything) || await isMounted(path, context)) return;
  if (!await mayAppear(path, before)) await checkMountPoint(path);
  // A device on top of earlier storage, such as a link that udev creates, appears with that storage.
  const comesLater = volume !== undefined || before.some(({ kind }) => kind !== "ip");
  if (!comesLater) await checkBlockDevice(device, context.node);
}

/** The preflight of a bind mount. */
export async function preflightBind(
  { path, device: source }: MountResource,
  context: ResourceContext,
  before: Earlier,
): Promise<void> {
  if (before.some(mayBringAnything) || await isMounted(path, context)) return;
  const [hasPath, hasSource] = [!await mayAppear(path, before), !await mayAppear(source, before)];
  if (hasPath) await checkBindPath(path, "mount point");
  if (hasSource) await checkBindPath(source, "source");
  const why = hasPath && hasSource ? await whyKindsDiffer(source, path) : null;
  if (why !== null) throw new Error(why);
}

/**
 * Whether the group itself may have mounted the path, which must then be left alone because its
 * volume may be frozen. Rejects if the path is in use while the group runs on another node.
 */
async function isMounted(path: string, { runsElsewhere }: ResourceContext): Promise<boolean> {
  const there = (await mountTable()).findLast((mount) => mount.path === path);
  if (there !== undefined && runsElsewhere?.()) throw new Error(whyOccupied(there.source, path));
  return there !== undefined;
}
