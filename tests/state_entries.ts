/** Compares a state directory with the table of its entries. */
import { stateEntryOf } from "../src/base/state_entries.ts";
import { namesIn } from "../src/os/best_effort.ts";

/** The suffixes that `os/disk/durable_file.ts` gives to a file while it writes it. */
const TEMPORARY = /(\.new|(\.[\da-f-]{36})?~)$/;

/** The paths in a state directory that the table does not list. */
export function unlistedEntries(directory: string): string[] {
  return namesIn(directory).filter((name) => !stateEntryOf(name.replace(TEMPORARY, "")))
    .map((name) => `${directory}/${name}`);
}
