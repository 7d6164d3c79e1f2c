/** Parses a file with credentials for S3 or EC2. It uses the names of the AWS command line tools. */

/** The credentials and connection settings of a client. */
export interface AwsCredentials {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  readonly sessionToken: string | undefined;
  readonly region: string | undefined;
  /** The file with the certificates to trust, in PEM format. */
  readonly caBundle: string | undefined;
}

/** Accepts an AWS credentials file or an environment file. Errors never quote the content. */
export function parseAwsCredentials(
  text: string,
  path: string,
  Failure: new (message: string) => Error,
): AwsCredentials {
  const profiles = new Map<string, Map<string, string>>();
  let profile = "default";
  for (const line of text.split("\n").map((line) => line.trim())) {
    profile = /^\[(.*)\]$/.exec(line)?.[1] ?? profile;
    const [, name, , value] =
      /^(?:export\s+)?(?:aws_)?(?:default_)?(\w+)\s*=\s*(["']?)(.+)\2$/i.exec(line) ?? [];
    if (name === undefined) continue;
    profiles.set(profile, (profiles.get(profile) ?? new Map()).set(name.toLowerCase(), value));
  }
  const values = profiles.size === 1 ? [...profiles.values()][0] : profiles.get("default");
  const required = (name: string) => {
    const value = values?.get(name);
    if (value !== undefined) return value;
    const where = profiles.size > 1 ? " in the profile [default]" : "";
    throw new Failure(`${path} has no line "aws_${name} = VALUE"${where}`);
  };
  return {
    accessKeyId: required("access_key_id"),
    secretAccessKey: required("secret_access_key"),
    sessionToken: values?.get("session_token"),
    region: values?.get("region"),
    caBundle: values?.get("ca_bundle"),
  };
}
