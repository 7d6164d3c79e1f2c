/** Reads `[volumes.NAME.backup]`. */
import type { Problems } from "../syntax/problem.ts";
import {
  absolutePath,
  duration,
  fail,
  integer,
  type Reader,
  readTable,
  text,
} from "../syntax/schema.ts";
import type { TomlTable } from "../syntax/toml.ts";
import type { BackupSettings } from "../types.ts";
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

/** Returns undefined after an error. */
export function readBackup(section: TomlTable, problems: Problems): BackupSettings | undefined {
  return readTable(section, problems, (reader) => {
    const to = reader.required("to", location, '"ssh://backup@vault/srv/bascule"');
    const every = reader.optional("every", duration(1000));
    const keep = reader.optional("keep", integer(1, 1000))?.value ?? 14;
    const verify = reader.optional("verify", verifyInterval)?.value ?? null;
    const sshConfig = reader.optional("ssh_config", absolutePath);
    return to && {
      to: to.value,
      keep,
      verify,
      ...(every && { every: every.value }),
      ...(sshConfig && { sshConfig: sshConfig.value }),
    };
  });
}
