/** Reads `[volumes.NAME.backup]` and `[volumes.NAME.offsite]`. */
import type { Problems } from "../syntax/problem.ts";
import {
  absolutePath,
  duration,
  fail,
  integer,
  type Reader,
  readTable,
  size,
  type TableReader,
  text,
} from "../syntax/schema.ts";
import type { TomlTable } from "../syntax/toml.ts";
import type { BackupSettings, Destination, OffsiteSettings } from "../backup_types.ts";
import { verifyInterval } from "./resync.ts";

/** Completes the message about an invalid location. */
export const LOCATION_FORMS = 'an absolute path or "ssh://USER@HOST/PATH"';

/** Splits a location into the destination for ssh, if any, and the directory. Null: it is invalid. */
export function parseLocation(location: string): { host: string | undefined; path: string } | null {
  const form = /^(ssh:\/\/(?:\w[\w.-]*@)?(?:\w[\w.-]*|\[[\da-fA-F:]+\])(?::\d+)?)?(\/.*)$/;
  const [, host, path] = form.exec(location) ?? [];
  return path === undefined ? null : { host, path };
}

const location: Reader<string> = (value, problems) => {
  const written = text(value, problems);
  if (written === undefined || parseLocation(written) !== null) return written;
  return fail(value, `this is not a valid location; write ${LOCATION_FORMS}`, problems);
};

const rate: Reader<number> = (value, problems) => {
  const bytes = size(value, problems);
  if (bytes === undefined || bytes >= 16 << 10) return bytes;
  return fail(value, 'this rate is too slow; the minimum is "16KiB" per second', problems);
};

/** Returns undefined after an error. */
export function readBackup(section: TomlTable, problems: Problems): BackupSettings | undefined {
  return readTable(section, problems, (reader) => {
    const destination = readDestination(reader);
    const every = reader.optional("every", duration(1000));
    const keep = reader.optional("keep", integer(1, 1000))?.value ?? 14;
    const verify = reader.optional("verify", verifyInterval)?.value ?? null;
    return destination && { ...destination, keep, verify, ...(every && { every: every.value }) };
  });
}

/** Returns undefined after an error. */
export function readOffsite(section: TomlTable, problems: Problems): OffsiteSettings | undefined {
  return readTable(section, problems, (reader) => {
    const destination = readDestination(reader);
    const every = reader.optional("every", duration(1000))?.value ?? 300_000;
    const limit = reader.optional("warn_after", duration(1000));
    if (limit !== undefined && limit.value <= every) {
      problems.error(limit.at, "warn_after must be longer than every; raise it or remove it");
    }
    const warnAfter = limit?.value ?? Math.max(2 * every, 900_000);
    const verify = reader.optional("verify", verifyInterval)?.value ?? null;
    return destination && { ...destination, every, warnAfter, verify };
  });
}

function readDestination(reader: TableReader): Destination | undefined {
  const to = reader.required("to", location, '"ssh://backup@vault/srv/bascule"');
  const sshConfig = reader.optional("ssh_config", absolutePath);
  const rateMax = reader.optional("rate_max", rate);
  return to && {
    to: to.value,
    ...(sshConfig && { sshConfig: sshConfig.value }),
    ...(rateMax && { rateMax: rateMax.value }),
  };
}
