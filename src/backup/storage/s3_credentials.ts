/** Parses a file with the credentials for S3. */
import { type AwsCredentials, parseAwsCredentials } from "../../base/aws_credentials.ts";
import { BackupError } from "../patch.ts";

/** The credentials and connection settings of an S3 client. */
export type S3Credentials = AwsCredentials;

/** Throws a {@linkcode BackupError} if a key is missing. */
export function parseCredentials(text: string, path: string): S3Credentials {
  return parseAwsCredentials(text, path, BackupError);
}
