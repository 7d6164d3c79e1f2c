/**
 * After the loss of a site, blank machines have no trace of a volume. Only its backups and its
 * off-site copy show that the volume is not new.
 */
import type { VolumeConfig } from "../../../config/types.ts";
import { formatSize } from "../../../config/syntax/units.ts";
import type { CopyFacts } from "../facts.ts";
import type { Step } from "../steps.ts";
import type { Side } from "./sides.ts";
import { type Situation, step } from "./situation.ts";
import { groupVolumes } from "../../../config/constraints/volume_sets.ts";

const KINDS = ["backup", "offsite"] as const;
const UNKNOWN = { found: null, failure: "no search has been made" };

/** Why a new volume must not start empty, or null. */
export function againstEmpty(situation: Situation, volume: VolumeConfig): string | null {
  const { name } = volume;
  if (situation.choices.empty?.includes(name)) return null;
  const answers = answersOf(situation, volume);
  const override = `To start with an EMPTY volume, add --empty ${name}`;
  const copy = answers.find(({ found }) => found !== null);
  if (copy !== undefined) {
    const { kind, to, found, node, disk } = copy;
    const recovery = kind === "backup"
      ? `add --restore. To choose an older backup, run "bascule backup restore ${name} ID --to ${disk}" on ${node}`
      : `run "bascule offsite finish" on the remote machine, copy the image to ${disk} on ${node}`;
    return `its disks have no data, but ${to} has ${found}. To recover the data, ${recovery}, ` +
      `and add --adopt ${name}=${node}. ${override}`;
  }
  // One node can answer for a server, but a path may lead to a different directory on each node.
  const doubt = answers.find(({ kind, to, failure }) =>
    failure !== null &&
    (to.startsWith("/") || answers.every((each) => each.kind !== kind || each.failure !== null))
  );
  if (doubt === undefined) return null;
  return `${doubt.node} cannot check whether ${doubt.to} has copies of its data: ` +
    `${doubt.failure}. Make that location accessible. ${override}`;
}

/** The step that fills a new volume from its newest backup, or why there is none. */
export function restoreStep(
  situation: Situation,
  { name, size, backup }: VolumeConfig,
  home: Side,
): Step[] | string {
  const { node, path, disk } = home;
  const { restorable, found, failure }: Partial<CopyFacts> = situation.host(node)!.copies
    .find((each) => each.volume === name && each.kind === "backup") ?? UNKNOWN;
  if (failure) {
    return `${node} cannot read ${backup!.to}: ${failure}. Make that location accessible`;
  }
  if (!found) {
    return `${backup!.to} has no backups on ${node}. Correct the location, or add --empty ${name}`;
  }
  // The backups of a volume that stays empty must not hold the others back to an old set.
  const isPartial = groupVolumes(situation.config, name).some((other) =>
    situation.choices.empty?.includes(other.name) &&
    answersOf(situation, other).some((it) => it.kind === "backup" && it.found)
  );
  if (restorable === undefined || isPartial) {
    return `the volumes of its group cannot all get intact backups of one moment. Run ` +
      `"bascule backup list ${name} --group", and restore the volumes with "bascule backup restore"`;
  }
  if (restorable.size > size) {
    return `backup ${restorable.id} needs a size of at least ${formatSize(restorable.size)}`;
  }
  if (disk.holds !== "nothing") {
    return `${path} on ${node} is not blank. Erase it, or configure another disk`;
  }
  return [step(node, { action: "restore", volume: name, disk: path, backup: restorable })];
}

/** Explains how a new volume comes to use destinations that already have copies. */
export function copyNotes(situation: Situation, volume: VolumeConfig): string[] {
  const notes = answersOf(situation, volume).filter(({ found }) => found !== null).map((copy) =>
    `${copy.to} already has copies of volume ${volume.name}. ` +
    (copy.kind === "backup"
      ? `A new cluster adds no backups until you run "bascule backup accept ${volume.name}"`
      : 'The off-site copy is not updated until you run "bascule offsite reset" on its machine')
  );
  return [...new Set(notes)];
}

/** The local node comes first, because it already has the configuration file for a restore. */
function answersOf(situation: Situation, volume: VolumeConfig) {
  const isLocal = ({ node }: { node: string }) => Number(node === situation.choices.self);
  return KINDS.filter((kind) => volume[kind]).flatMap((kind) =>
    volume.replicas.toSorted((one, other) => isLocal(other) - isLocal(one)).map((replica) => {
      const { found, failure } = situation.host(replica.node)?.copies
        .find((each) => each.volume === volume.name && each.kind === kind) ?? UNKNOWN;
      return { kind, to: volume[kind]!.to, node: replica.node, disk: replica.disk, found, failure };
    })
  );
}
