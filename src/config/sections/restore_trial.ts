/** Reads `[volumes.NAME.backup.test]`. */
import type { RestoreTestSettings } from "../backup_types.ts";
import { array, duration, type Reader, readTable, table, text } from "../syntax/schema.ts";
import { requireAbsolute } from "../values/bounded_command.ts";

/** The default time limit in milliseconds, which is enough to read 1 TiB at 60 MB/s. */
export const TEST_TIMEOUT = 6 * 3_600_000;

/** Reads the table. */
export const restoreTest: Reader<RestoreTestSettings> = (value, problems) => {
  const body = table(value, problems);
  return body && readTable(body, problems, (reader) => {
    const every = reader.optional("every", duration(1000));
    const command = reader.optional("command", array(text, 1, "arguments"));
    if (command !== undefined) requireAbsolute(command, problems);
    return {
      ...(every && { every: every.value }),
      ...(command && { command: command.value }),
      timeout: reader.optional("timeout", duration(1000))?.value ?? TEST_TIMEOUT,
    };
  });
};
