/** Reads the files of a provider. They are read for each request, so they can be replaced at any time. */
import { readSecretFile } from "../../os/disk/secret_file.ts";
import { Refusal } from "./api.ts";

/** The number of characters of a provider's text that are reported. */
const QUOTED = 160;

/** Returns the trimmed text of a file. */
export function contentOf(path: string): Promise<string> {
  return readSecretFile(path, Refusal);
}

/** Returns a text of the provider as one short line without the secrets. */
export function quotable(text: string, secrets: readonly string[]): string {
  return secrets.toSorted((a, b) => b.length - a.length)
    .reduce((rest, secret) => rest.replaceAll(secret, "…"), text)
    .replace(/[\p{Cc}\s]+/gu, " ").trim().slice(0, QUOTED).replace(/\.$/, "");
}
