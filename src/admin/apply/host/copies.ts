/** Looks for the backups and the off-site copies of volumes that may be new. It changes nothing. */
import { OffsiteReceiver, OffsiteSender } from "../../../backup/offsite/update.ts";
import { NoBackupError } from "../../../backup/patch.ts";
import { Repository } from "../../../backup/repository.ts";
import { parseCredentials } from "../../../backup/storage/s3_credentials.ts";
import { errorMessage } from "../../../base/errors.ts";
import { count, formatDuration } from "../../../base/format.ts";
import type { Config, VolumeConfig } from "../../../config/types.ts";
import { transportTo, transportToRepository } from "../../../backup/jobs/place.ts";
import { readCredentials } from "../../../backup/secrets.ts";
import type { FileTransfer } from "../../remote/messages.ts";
import { timeOf } from "../../../api/snapshots.ts";
import type { ChosenBackup, CopyFacts, HostFacts } from "../facts.ts";
import type { Listed } from "../../../backup/folder.ts";
import { suspectIds } from "../../../backup/series.ts";
import { matching } from "../../../backup/sets.ts";
import { groupVolumes } from "../../../config/constraints/volume_sets.ts";
import { recall } from "./memory.ts";

const TIMEOUT_MS = 120_000;

/** `parcels` has the credentials, which a blank machine receives only after the plan is made. */
export async function findCopies(
  config: Config,
  { replicas, remembers }: Pick<HostFacts, "replicas" | "remembers">,
  parcels: readonly FileTransfer[],
): Promise<CopyFacts[]> {
  const unserved = replicas.filter(({ disk }) => disk.holds !== "replica" || disk.use !== "served")
    .map(({ volume }) => volume).filter((name) => !remembers.includes(name));
  const intact = new Map<string, readonly Listed[]>();
  const copies = await Promise.all(
    config.volumes.filter(({ name }) => unserved.includes(name)).flatMap((volume) => [
      ...volume.backup ? [factsOf(volume, "backup", backupsOf(volume, parcels, intact))] : [],
      ...volume.offsite ? [factsOf(volume, "offsite", offsiteCopyOf(volume))] : [],
    ]),
  );
  // A run that was interrupted between two volumes must continue with the same set.
  const begun = replicas.filter(({ disk }) => disk.holds === "replica" && disk.use === "adopted");
  return copies.map((copy) => {
    const names = new Set([
      copy.volume,
      ...groupVolumes(config, copy.volume).map(({ name }) => name),
    ]);
    const [set] = begun.filter(({ volume }) => names.has(volume))
      .flatMap(({ volume }) => recall<string>(config, `restore-${volume}`) ?? []);
    // The moment of data that an administrator has put on a disk is unknown.
    const isMixed = replicas.some(({ volume, disk }) =>
      names.has(volume) && intact.has(volume) && (disk.holds === "data" ||
        begun.some((it) => it.volume === volume) && recall(config, `restore-${volume}`) === null)
    );
    const restorable = copy.kind === "backup" && !isMixed &&
      newestOfSet(
        intact.get(copy.volume),
        [...intact].filter(([name]) => names.has(name)).map(([, all]) => all),
        set,
      );
    return restorable ? { ...copy, restorable } : copy;
  });
}

/** The newest of a volume's backups that has a match in each of the `lists`. */
function newestOfSet(
  own: readonly Listed[] = [],
  lists: readonly (readonly Listed[])[],
  set: string | undefined,
): ChosenBackup | undefined {
  const { id, head } =
    own.findLast(({ head }) =>
      head!.snapshot.id === (set ?? head!.snapshot.id) && lists.every((all) => matching(all, head!))
    ) ?? {};
  if (!head) return undefined;
  return { id: id!, set: head.snapshot.id, time: timeOf(head.snapshot), size: head.snapshot.size };
}

async function factsOf(
  { name: volume }: VolumeConfig,
  kind: CopyFacts["kind"],
  search: Promise<string | null>,
): Promise<CopyFacts> {
  const late = Promise.withResolvers<never>();
  const why = `there was no answer for ${formatDuration(TIMEOUT_MS)}`;
  const timer = setTimeout(() => late.reject(new Error(why)), TIMEOUT_MS);
  try {
    return { volume, kind, found: await Promise.race([search, late.promise]), failure: null };
  } catch (error) {
    const failure = error instanceof NoBackupError ? null : errorMessage(error);
    return { volume, kind, found: null, failure };
  } finally {
    clearTimeout(timer);
  }
}

/** Describes the backups, and adds those without known damage to `intact`. */
async function backupsOf(
  { name, backup }: VolumeConfig,
  parcels: readonly FileTransfer[],
  intact: Map<string, readonly Listed[]>,
): Promise<string | null> {
  const credentialsIn = (file: string) => {
    const parcel = parcels.find(({ path }) => path === file);
    if (parcel === undefined) return readCredentials(file);
    return parseCredentials(new TextDecoder().decode(Uint8Array.fromBase64(parcel.base64)), file);
  };
  const transport = await transportToRepository(backup!, {}, credentialsIn);
  await using repository = await Repository.open(transport, name, "list");
  const backups = await repository.list();
  if (backups.length === 0) return null;
  const doubtful = [...await repository.damaged(), ...suspectIds(backups, {})];
  intact.set(name, backups.filter(({ id, head }) => head && !head.lost && !doubtful.includes(id)));
  const { id, head } = backups.findLast(({ head }) => head) ?? {};
  return count(backups.length, "backup") +
    (head ? ` (newest: ${id} of ${timeOf(head.snapshot)}, cluster ${head.cluster})` : "");
}

async function offsiteCopyOf({ name, offsite }: VolumeConfig): Promise<string | null> {
  await using sender = new OffsiteSender(
    transportTo(offsite!, "offsite", (root) => new OffsiteReceiver(root)),
  );
  const snapshot = (await sender.state(name))?.snapshot;
  return snapshot ? `an off-site copy of ${timeOf(snapshot)}` : null;
}
