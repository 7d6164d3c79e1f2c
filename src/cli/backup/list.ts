/** Prints the backups of one volume or of all. */
import type { Listed } from "../../backup/folder.ts";
import { incompleteText } from "../../backup/lost.ts";
import type { Repository } from "../../backup/repository.ts";
import { formatBytes } from "../../base/format.ts";
import { formatTable, printError, printLine } from "../base/output.ts";
import { consistency, timeOf } from "../../api/snapshots.ts";
import { suspectsIn, suspectsText } from "../../backup/jobs/history.ts";
import { type PlaceOptions, withRepository } from "../../backup/jobs/place.ts";
import { listingOf, partnersOf } from "../../backup/jobs/sets.ts";
import { backedUpVolumes } from "../../backup/jobs/volumes.ts";
import { matching } from "../../backup/sets.ts";
import { CommandError, EXIT } from "../../base/exit.ts";

type ListOptions = Omit<PlaceOptions, "volume"> & {
  readonly volume: string | undefined;
  readonly group: boolean;
  readonly json: boolean;
};

/** Runs `backup list`. */
export async function runList(options: ListOptions): Promise<number> {
  const { volume, group, json } = options;
  if (volume === undefined) return await listVolumes(options);
  const place = { ...options, volume };
  if (group) return await listSets(place);
  return await withRepository(place, "list", async (repository) => {
    if (json) printLine(JSON.stringify(await entriesOf(repository, place), null, 2));
    else await listBackups(repository, place);
  });
}

/** A volume that cannot be listed fails the command, but does not hide the others. */
async function listVolumes(options: ListOptions): Promise<number> {
  if (options.group) throw new CommandError("--group requires VOLUME", EXIT.usage);
  const entries: object[] = [];
  let exitCode: number = EXIT.done;
  for (const [index, volume] of (await backedUpVolumes(options)).entries()) {
    const place = { ...options, volume };
    if (!options.json) printLine(`${index > 0 ? "\n" : ""}Volume ${volume}:`);
    await withRepository(place, "list", async (repository) => {
      if (!options.json) return await listBackups(repository, place);
      for (const entry of await entriesOf(repository, place)) entries.push({ volume, ...entry });
    }).catch((error: CommandError) => {
      printError(error.message);
      exitCode = error.exitCode;
    });
  }
  if (options.json) printLine(JSON.stringify(entries, null, 2));
  return exitCode;
}

async function entriesOf(repository: Repository, options: PlaceOptions): Promise<object[]> {
  const [backups, damaged] = [await repository.list(), await repository.damaged()];
  const suspects = await suspectsIn(repository, options);
  return backups.map(({ id, head, pinned = false }) => ({
    id,
    ...head,
    pinned,
    damaged: damaged.includes(id),
    suspect: suspects.includes(id),
  }));
}

/** Prints the table of one volume. */
export async function listBackups(repository: Repository, options: PlaceOptions): Promise<void> {
  const [backups, damaged] = [await repository.list(), await repository.damaged()];
  const suspects = await suspectsIn(repository, options);
  const rows = backups.map(({ id, head }) =>
    head === null ? [String(id), "-", "-", "DAMAGED"] : [
      String(id),
      timeOf(head.snapshot),
      formatBytes(head.snapshot.size),
      head.lost ? "INCOMPLETE" : damaged.includes(id) ? "DAMAGED" : consistency(head.snapshot),
    ]
  );
  for (const line of formatTable(["ID", "CREATED", "SIZE", "CONSISTENCY"], rows)) printLine(line);
  printLosses(backups);
  if (suspects.length > 0) printLine(suspectsText(suspects));
  const pins = backups.filter(({ pinned }) => pinned).map(({ id }) => id);
  if (pins.length > 0) printLine(`These backups are pinned: ${pins.join(", ")}`);
  if (repository.isAppendOnly) {
    printLine(
      'The receiver is append-only. Only "bascule backup expire" on the server deletes backups.',
    );
  }
  remarkOnHistories(backups);
}

/** Names the bytes that each incomplete backup lacks. */
export function printLosses(backups: readonly Listed[]): void {
  for (const { id, head } of backups) if (head?.lost) printLine(incompleteText(id, head.lost));
}

/** Names the backups that are not in the series of the newest one. */
function remarkOnHistories(backups: readonly Listed[]): void {
  const { cluster, lineage } = backups.findLast(({ head }) => head !== null)?.head ?? {};
  const earlier = backups.filter(({ head }) =>
    head !== null && (head.cluster !== cluster || head.lineage !== lineage)
  );
  if (earlier.length === 0) return;
  printLine(
    "These backups do not expire, because they belong to another history (a volume that was " +
      "created again, another cluster, a forced promotion or a split brain): " +
      earlier.map(({ id }) => id).join(", "),
  );
}

/** Prints each backup of a volume beside the backups of the same moment. */
async function listSets(
  options: PlaceOptions & { readonly json: boolean },
): Promise<number> {
  const own = await listingOf(options, true);
  const heads = own.backups.flatMap(({ head }) => head ?? []);
  const listings = new Map([[options.volume, own]]);
  for (const volume of partnersOf(options, heads)) {
    const listing = await listingOf({ ...options, volume }, true).catch(({ message }) => {
      printError(`warning: ${message}`);
      return { backups: [], damaged: [] };
    });
    listings.set(volume, listing);
  }
  const sets = heads.map((head) => {
    const backups = [...listings].map(([volume, { backups, damaged }]) => {
      const id = matching(backups, head)?.id ?? null;
      return { volume, id, damaged: id !== null && damaged.includes(id) };
    });
    const complete = backups.every(({ volume, id, damaged }) =>
      id !== null && !damaged || head.group?.volumes.includes(volume) === false
    );
    return { snapshot: head.snapshot, backups, complete };
  });
  const rows = sets.map(({ snapshot, backups, complete }) => [
    timeOf(snapshot),
    ...backups.map(({ id, damaged }) => `${id ?? "-"}${damaged ? " (DAMAGED)" : ""}`),
    complete ? "complete" : "INCOMPLETE",
  ]);
  const table = formatTable(["CREATED", ...listings.keys(), "SET"], rows);
  printLine(options.json ? JSON.stringify(sets, null, 2) : table.join("\n"));
  if (!options.json) remarkOnHistories(own.backups);
  return EXIT.done;
}
