/** Prints a configuration, which the shell usually redirects into a draft. */
import { statIfExists } from "../../os/disk/file_errors.ts";
import { tryMakePrivate } from "../../os/disk/private_file.ts";
import { writeText } from "./output.ts";

const OUTPUT = "/proc/self/fd/1";

/** A new file that receives the text becomes private. A log that is appended to keeps its mode. */
export function printConfiguration(text: string): void {
  if (statIfExists(OUTPUT)?.size === 0) tryMakePrivate(OUTPUT);
  writeText(Deno.stdout, text);
}
