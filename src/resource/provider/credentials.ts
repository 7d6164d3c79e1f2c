/** Reads the files of a provider. They are read for each request, so they can be replaced at any time. */
import { errorMessage } from "../../base/errors.ts";
import { Refusal } from "./api.ts";

const MAX_FILE_BYTES = 1 << 20;
/** The number of characters of a provider's text that are reported. */
const QUOTED = 160;

/** Returns the trimmed text of a file. */
export async function contentOf(path: string): Promise<string> {
  try {
    const { isFile, size } = await Deno.stat(path);
    if (!isFile || size > MAX_FILE_BYTES) throw new Error("it is not a small regular file");
    return (await Deno.readTextFile(path)).trim();
  } catch (error) {
    const why = error instanceof Deno.errors.NotFound ? "it does not exist" : errorMessage(error);
    throw new Refusal(`${path} cannot be read: ${why}`);
  }
}

/** Returns a text of the provider as one short line without the secrets. */
export function quotable(text: string, secrets: readonly string[]): string {
  return secrets.toSorted((a, b) => b.length - a.length)
    .reduce((rest, secret) => rest.replaceAll(secret, "…"), text)
    .replace(/[\p{Cc}\s]+/gu, " ").trim().slice(0, QUOTED).replace(/\.$/, "");
}
