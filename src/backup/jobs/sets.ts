/**
 * Finds the backups of a group's volumes that were taken at the same moment. No cluster is needed.
 */
import type { Listed } from "../folder.ts";
import type { BackupHead } from "../manifest.ts";
import { volumeShape } from "../session.ts";
import { matching } from "../sets.ts";
import { CommandError } from "../../base/exit.ts";
import { groupVolumes } from "../../config/constraints/volume_sets.ts";
import { volumesText } from "../../api/snapshot_sets.ts";
import { openConfig } from "../../config/selection.ts";
import { type PlaceOptions, withRepository } from "./place.ts";

interface Listing {
  readonly backups: readonly Listed[];
  readonly damaged: readonly number[];
}

/**
 * Returns the options for each backup on which a command acts. Prints a warning if backups of the
 * group's other volumes are left out.
 */
export async function selectBackups<
  Options extends PlaceOptions & { readonly id: number; readonly group: boolean },
>(options: Options): Promise<Options[]> {
  const { volume, id, group } = options;
  const head = (await listingOf(options, false)).backups.find((each) => each.id === id)?.head;
  const advice = `"bascule backup list ${volume} --group" shows the backups that match`;
  const others = head ? partnersOf(options, [head]) : [];
  if (!head || others.length === 0 && !group) return [options];
  if (!group) {
    options.terminal.printError(
      `warning: use this backup only with ${volumesText(others)} of the same moment. ${advice}`,
    );
    return [options];
  }
  if (others.length === 0) {
    throw new CommandError(`backup ${id} of volume ${volume} names no other volume. Omit --group`);
  }
  const selected = [options];
  for (const other of others) {
    const match = matching((await listingOf({ ...options, volume: other }, false)).backups, head);
    if (match === undefined) {
      throw new CommandError(
        `volume ${other} has no backup of the same moment as backup ${id} of volume ${volume}, ` +
          `so nothing was changed. ${advice}`,
      );
    }
    selected.push({ ...options, volume: other, id: match.id });
  }
  return selected;
}

/**
 * Returns the other volumes of the group, as the backups record them. For a backup without that
 * record, they are taken from the configuration.
 */
export function partnersOf(options: PlaceOptions, heads: readonly BackupHead[]): string[] {
  const configured = options.from !== undefined
    ? []
    : groupVolumes(openConfig(options), options.volume)
      .filter(({ backup }) => backup).map(({ name }) => name);
  return [...new Set(heads.flatMap(({ group }) => group?.volumes ?? configured))]
    // Validate the names, because they come from the repository and become parts of paths.
    .map((name) => volumeShape(name, "volume")).filter((name) => name !== options.volume);
}

/** Lists the backups of one volume. */
export async function listingOf(options: PlaceOptions, withDamage: boolean): Promise<Listing> {
  let listing!: Listing;
  await withRepository(options, "list", async (repository) => {
    listing = {
      backups: await repository.list(),
      damaged: withDamage ? await repository.damaged() : [],
    };
  });
  return listing;
}
