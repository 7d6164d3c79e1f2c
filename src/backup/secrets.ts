/** Reads and checks the key of a repository and its credentials for S3. */
import { BackupKey } from "./encryption.ts";
import { BackupError } from "./patch.ts";
import { parseCredentials, type S3Credentials } from "./storage/s3_credentials.ts";
import { errorMessage } from "../base/errors.ts";
import type { VolumeConfig } from "../config/types.ts";
import { reasonOf } from "../os/disk/file_errors.ts";

/** Throws unless the file holds a key. */
export function readKey(file: string): BackupKey {
  return BackupKey.parse(textOf(file), file);
}

/** Throws if `text` would replace another key, whose last copy may be this file. */
export function refuseOtherKey(file: string, text: string): void {
  const former = fingerprintOf(() => readKey(file));
  if (former === null || former === fingerprintOf(() => BackupKey.parse(text, file))) return;
  throw new BackupError(
    `${file} already holds another backup key (${former}), which existing backups may need. Copy ` +
      "that file to the other data node, or give the new key another file name",
  );
}

/** Throws unless the file holds credentials, and the certificates that it names can be read. */
export function readCredentials(file: string): S3Credentials {
  const credentials = parseCredentials(textOf(file), file);
  const { caBundle } = credentials;
  if (caBundle === undefined || textOf(caBundle).includes("CERTIFICATE-----")) return credentials;
  throw new BackupError(`the ca_bundle ${caBundle} has no certificate in PEM format`);
}

/** What `check --host` reports about the secret files of a volume's backups. */
export function secretFindings({ name, backup }: VolumeConfig, node: string): string[] {
  const files = [[backup?.keyFile, readKey], [backup?.credentialsFile, readCredentials]] as const;
  return files.flatMap(([file, read]) => {
    if (file === undefined) return [];
    try {
      read(file);
    } catch (error) {
      return `${node} cannot make backups: ${errorMessage(error)}`;
    }
    if ((Deno.statSync(file).mode! & 0o007) === 0) return [];
    return `every user on ${node} can access ${file}. Run "chmod 600 ${file}" on ${node}`;
  }).map((text) => `volumes.${name}.backup: ${text}`);
}

function fingerprintOf(read: () => BackupKey): string | null {
  try {
    return read().fingerprint;
  } catch {
    return null;
  }
}

function textOf(file: string): string {
  try {
    return Deno.readTextFileSync(file);
  } catch (error) {
    throw new BackupError(`${file} cannot be read: ${reasonOf(error)}`);
  }
}
