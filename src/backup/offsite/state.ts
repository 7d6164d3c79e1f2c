/** The file that describes an off-site copy. Replacing it is the commit of an update. */
import { writeFileAtomically } from "../../os/disk/durable_file.ts";
import { encode } from "../../wire/link_messages.ts";
import { count, flag, list, name, object, oneOf, optional, orNull } from "../../wire/shape.ts";
import { labelShape } from "../../wire/snapshot_frames.ts";
import { exists } from "../image.ts";
import { BackupError } from "../patch.ts";
import { volumeShape } from "../session.ts";

/** Validates the identity of the data. A rebuilt cluster has the same name, but a new lineage. */
export const originShape = object({ cluster: name, lineage: name }, "drop");

const stateShape = object({
  format: oneOf("bascule offsite 1"),
  /** Null if any sender is accepted. */
  origin: orNull(originShape),
  /**
   * The snapshot that the image holds once the journal is applied, or null if the copy is
   * incomplete.
   */
  snapshot: orNull(labelShape),
  /** The number of committed records in the journal that may not have reached the image. */
  pending: count,
  /** The image's modification time after the last update, or 0 for a device. */
  modifiedAt: count,
  /** The time of the last snapshot that was compared with the whole image. */
  comparedAt: count,
  /** The image has been handed over for use, and updates are refused. */
  finished: flag,
  /** No replica has been created on the image since it was finished. */
  unused: optional(flag),
  /** The volumes whose copies are updated together. The commit of the first one decides for all. */
  group: optional(list(volumeShape)),
  /** The fields that the commit of an update will set. All its data has arrived. */
  prepared: optional(
    orNull(
      object({
        origin: orNull(originShape),
        snapshot: labelShape,
        pending: count,
        modifiedAt: count,
        comparedAt: count,
      }, "drop"),
    ),
  ),
}, "drop");

/** The content of the file. Times are milliseconds since 1970. */
export type OffsiteState = ReturnType<typeof stateShape>;

/** The state of a copy that holds nothing yet. */
export const EMPTY: OffsiteState = {
  format: "bascule offsite 1",
  origin: null,
  snapshot: null,
  pending: 0,
  modifiedAt: 0,
  comparedAt: 0,
  finished: false,
};

/** Returns null if the file does not exist. */
export function readState(path: string): OffsiteState | null {
  if (!exists(path)) return null;
  const text = Deno.readTextFileSync(path);
  try {
    return stateShape(JSON.parse(text), "state");
  } catch {
    throw new BackupError(`${path} is damaged, or was written by a newer version of bascule`);
  }
}

/** Replaces the file durably. */
export function writeState(path: string, state: OffsiteState): void {
  writeFileAtomically(path, encode(`${JSON.stringify(state, null, 2)}\n`));
}
