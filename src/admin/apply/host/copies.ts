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
import type { CopyFacts, HostFacts } from "../facts.ts";

const TIMEOUT_MS = 120_000;

/** `parcels` has the credentials, which a blank machine receives only after the plan is made. */
export function findCopies(
  config: Config,
  { replicas, remembers }: Pick<HostFacts, "replicas" | "remembers">,
  parcels: readonly FileTransfer[],
): Promise<CopyFacts[]> {
  const unserved = replicas.filter(({ disk }) => disk.holds !== "replica" || disk.use !== "served")
    .map(({ volume }) => volume).filter((name) => !remembers.includes(name));
  return Promise.all(
    config.volumes.filter(({ name }) => unserved.includes(name)).flatMap((volume) => [
      ...volume.backup ? [factsOf(volume, "backup", backupsOf(volume, parcels))] : [],
      ...volume.offsite ? [factsOf(volume, "offsite", offsiteCopyOf(volume))] : [],
    ]),
  );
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

async function backupsOf(
  { name, backup }: VolumeConfig,
  parcels: readonly FileTransfer[],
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
