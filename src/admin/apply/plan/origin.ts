/**
 * Plans the copy of the origin's directories to the new volumes of a group. A copy is adopted like a
 * mounted disk: the services stop, their data is taken over, and then the disk becomes a replica.
 */
import { count, formatBytes, listed } from "../../../base/format.ts";
import { runsPrograms } from "../../../config/constraints/kind_traits.ts";
import { ownVolumes } from "../../../config/constraints/volume_sets.ts";
import { layoutFlaws, layoutOf, type OriginLayout } from "../../../config/groups/origin.ts";
import type { VolumeConfig } from "../../../config/types.ts";
import type { OriginFacts, Taken } from "../facts.ts";
import type { Step } from "../steps.ts";
import { diskStep, isKnown, type Side, sidesOf, stateOf } from "./sides.ts";
import { type Situation, step } from "./situation.ts";

/** The share of a volume that its file system, the reserve for root and the service's next writes leave. */
const USABLE = 0.8;
const INODE_BYTES = 512;

/** A volume that receives, or has received, the directories of its origin. */
export type Copy = OriginLayout & OriginFacts;

/** Returns undefined if the volume gets its content in another way, or has long had it. */
export function copyOf(situation: Situation, volume: VolumeConfig): Copy | undefined {
  const { config, running, choices } = situation;
  const layout = layoutOf(config.groups, volume.name);
  const facts = layout &&
    situation.host(layout.origin)?.originals.find((it) => it.volume === volume.name);
  if (layout === undefined || facts === undefined) return undefined;
  if (facts.copy !== "none") return { ...layout, ...facts };
  const earlier = running?.groups.filter(({ name }) => name === layout.group.name) ?? [];
  const own = [layout.group, ...earlier].flatMap(ownVolumes);
  // The origin's directories are out of date once the cluster has served any volume of the group.
  const isServed = config.volumes.some((it) => own.includes(it.name) && isKnown(situation, it)) ||
    situation.statuses.flatMap(({ volumes }) => volumes)
      .some(({ name, upToDate }) => own.includes(name) && upToDate.length > 0);
  const hasContent = choices.restore && volume.backup ||
    sidesOf(situation, volume).some((side) => ["data", "adopted"].includes(stateOf(side)));
  return isServed || hasContent ? undefined : { ...layout, ...facts };
}

function copiesOf(situation: Situation): Copy[] {
  return situation.config.volumes.flatMap((volume) => copyOf(situation, volume) ?? []);
}

/** The steps that give a new volume its first replica, or why there are none. */
export function copySteps(
  situation: Situation,
  volume: VolumeConfig,
  copy: Copy,
  sides: readonly Side[],
): Step[] | string {
  const { origin, directories, size } = copy;
  const home = sides.find(({ node }) => node === origin)!;
  const adopt = diskStep(home, "adopt");
  if (copy.copy === "complete") return home.disk.holds === "replica" ? [] : [adopt];
  const used = sides.find((side) =>
    side.disk.holds === "replica" && side.disk.use === "empty" && !side.disk.isBlank
  );
  if (used !== undefined) return `the replica on ${used.node} is not blank. Erase its disk`;
  const isNew = copy.copy === "none" || copy.isOutdated;
  const why = whyNotCopyable(situation, volume, copy) ?? (isNew ? home.unformattable : null);
  if (why !== null) return `on ${origin}, ${why}`;
  const paths = directories.map(({ path }) => path);
  if (size !== undefined) {
    situation.notes.push(
      `${formatBytes(size.bytes)} in ${count(size.files, "file")} will be copied to volume ` +
        `${volume.name}. The services keep running until the last pass`,
    );
  }
  const format = { action: "format", volume: volume.name, disk: home.path } as const;
  return [
    ...copy.lacksRsync ? [step(origin, { action: "install-packages", packages: ["rsync"] })] : [],
    ...sides.filter((it) => stateOf(it) === "formatted").map((it) => diskStep(it, "unformat")),
    ...isNew ? [step(origin, { ...format, files: size?.files ?? 0 })] : [],
    ...copy.isAside ? [] : [step(origin, { action: "copy-data", volume: volume.name, paths })],
    adopt,
  ];
}

function whyNotCopyable(situation: Situation, volume: VolumeConfig, copy: Copy): string | null {
  const { group, origin, directories, size, users, lacksRsync } = copy;
  const paths = listed(directories.map(({ path }) => path));
  const [flaw] = layoutFlaws(copy);
  if (flaw !== undefined) return flaw;
  // The undo of a run can prove for only one node that it has every write.
  const other = copiesOf(situation).find((it) => it.origin !== origin);
  if (other !== undefined) {
    return `the data cannot be copied in the same run as that of group ${other.group.name} on ` +
      `${other.origin}. Add one of the groups first, and the other in a second run`;
  }
  if (situation.activeGroups.some((it) => it.name === group.name && it.state === "running")) {
    return `the files in ${paths} cannot be copied while the cluster runs the group. Run ` +
      `"bascule stop ${group.name}" first. To start with an empty volume, remove origin`;
  }
  const stray = group.resources.find((it) =>
    runsPrograms(it) && situation.host(origin)!.strays.includes(it.id)
  );
  if (stray !== undefined) {
    return `${stray.id} is running, and only systemd units can be stopped for the last pass of the ` +
      "copy. Stop it first, or configure it as a unit";
  }
  const needed = size ? (size.bytes + size.files * INODE_BYTES) / USABLE : 0;
  if (needed > volume.size) {
    return `the ${formatBytes(size!.bytes)} in ${paths} do not fit. Set size to at least ` +
      `${Math.ceil(needed / 2 ** 20)}MiB`;
  }
  if (lacksRsync && situation.host(origin)!.hasSystemd === false) {
    return "rsync was not found. Install the package rsync";
  }
  if (users === undefined) return null;
  const text = `${paths} cannot be moved while ${users} ${OUTSIDE}`;
  if (!situation.choices.ignoreChecks) {
    return `${text}. End these processes, or add their service to the group. If they end when the ` +
      "group's units stop, add --ignore-checks";
  }
  situation.notes.push(`On ${origin}, ${text}`);
  return null;
}

const OUTSIDE = "can use the files from outside the group";

/** Why a volume must be neither filled nor served, because the wrong data could win. */
export function whyCopyIsUnsafe(situation: Situation, volume: VolumeConfig): string | null {
  const copy = copyOf(situation, volume);
  if (copy === undefined) return null;
  const { origin, flaws: [flaw] } = copy;
  if (flaw !== undefined) return `on ${origin}, ${flaw}`;
  const sides = sidesOf(situation, volume);
  const { disk, path } = sides.find(({ node }) => node === origin)!;
  if (copy.copy === "partial" && disk.holds === "replica") {
    return `${path} on ${origin} was made a replica, although the copy on it is incomplete. To ` +
      "repeat the copy, erase the disk";
  }
  if (disk.holds === "replica" || !isKnown(situation, volume) || copy.copy === "none") return null;
  return copy.copy === "partial"
    ? `the cluster has used this name for a copy that was undone. Give the volume a new name`
    : `an interrupted undo has left the newest data on ${path} of ${origin}. To keep it in the ` +
      "cluster, give the volume a new name, and erase the disk of the other node. To complete the " +
      "undo, apply the configuration without the volume and its group";
}

/** The directories of a node that the run takes. They follow the units, which use them. */
export function takenDirectories(situation: Situation, node: string): Taken[] {
  return copiesOf(situation).filter(({ origin, volume }) =>
    origin === node &&
    situation.host(node)!.replicas.some((it) =>
      it.volume === volume && !["adopted", "served"].includes("use" in it.disk ? it.disk.use : "")
    )
  ).map(({ volume }) => ({ node, id: `volume:${volume}`, wasRunning: true, volume, isCopy: true }));
}

/** The last pass, unless an interrupted run has completed it. */
export function lastPassSteps(situation: Situation, { node, volume }: Taken): Step[] {
  const { copy } = copiesOf(situation).find((it) => it.volume === volume)!;
  if (copy === "complete") return [];
  // A disabled unit still starts at boot if it is static or generated, or if another unit wants it.
  const gates = situation.host(node)!.needsGates ? ["gate-units" as const] : [];
  return [...gates, "finish-copy" as const].map((action) =>
    step(node, { action, volume: volume! })
  );
}

/** A missing mount point gets the owner and the mode that it has on the origin. */
export function mountPointStep(situation: Situation, node: string, path: string): Step {
  const { like } = copiesOf(situation).flatMap(({ directories }) => directories)
    .find((it) => it.path === path) ?? {};
  return step(node, { action: "create-mount-point", path, ...(like && { like }) });
}

/** The steps that end a run with copies. */
export function confirmationSteps(situation: Situation): Step[] {
  return [...Map.groupBy(copiesOf(situation), ({ group }) => group.name)].map(([group, all]) =>
    step(all[0]!.origin, {
      action: "confirm-failover",
      group,
      originals: all.flatMap(({ directories }) => directories).map(({ kept }) => kept),
    })
  );
}
