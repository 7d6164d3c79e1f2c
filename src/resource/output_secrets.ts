/** Masks passwords in a resource's output, which reaches the events, notifications and hooks. */
import type { ResourceBase } from "../config/types.ts";
import { valueFilesOf, valuesSeenIn, type WithValueFiles } from "./value_files.ts";

/** The end of a name whose value is a secret. `PASSWORD_FILE` and `PWD` are not such names. */
const NAME = "(?:pass(?:word|wd|phrase)|(?<![a-z])(?:pass|pw)|[_;]pwd|secret|token|credentials?|" +
  "(?:api|access|private|secret|auth)[_-]?key)";
const SECRET_KEY = new RegExp(`(?:${NAME}|pass|_key)(?:_base|_?\\d+)?$`, "i");
/** A bare colon is no assignment, as in "/etc/passwd: Permission denied". */
const ASSIGNMENT = new RegExp(
  `(${NAME}(?: ?= ?|["']: ?(?=["'])))(?:"(?:[^"\\\\]|\\\\.)*"|'[^']*'|\\S+)`,
  "gi",
);
const URL_CREDENTIALS = /:\/\/[^\s/]+@/g;
/** Shorter values would also match exit codes and ordinary words. */
const MIN_LENGTH = 4;

type Settings =
  & Pick<ResourceBase, "id">
  & WithValueFiles
  & Partial<Record<"environment" | "parameters", Readonly<Record<string, string>>>>;

/** Masks the resource's configured secrets, credentials in URLs and assignments of passwords. */
export function maskSecrets(text: string, resource: Settings | undefined): string {
  const secrets = Object.entries({ ...resource?.environment, ...resource?.parameters })
    .flatMap(([key, value]) => SECRET_KEY.test(key) ? [value] : [])
    .concat(resource ? valuesSeenIn(valueFilesOf(resource)) : []);
  return secretLines(secrets).reduce((rest, secret) => rest.replaceAll(secret, "…"), text).replace(
    URL_CREDENTIALS,
    "://…@",
  ).replace(ASSIGNMENT, "$1…");
}

/** The forms in which a program may print the lines of these values, the longest first. */
export function secretLines(values: readonly string[]): string[] {
  return values.flatMap((value) => value.split("\n"))
    // Output is trimmed, and a shell also joins the words of an unquoted variable with single blanks.
    .flatMap((secret) => [secret, secret.trim(), secret.trim().replace(/\s+/g, " ")])
    .filter((secret) => secret.length >= MIN_LENGTH)
    .sort((one, other) => other.length - one.length);
}
