/** Reads the owner, group and mode of an export's Unix socket. */
import { userName } from "./program.ts";
import { fail, type Reader, type TableReader, text } from "../syntax/schema.ts";
import type { ExportConfig } from "../types.ts";

/**
 * Reads `owner`, `group` and `mode`. If none is set, `access` is omitted so that older versions
 * compute the same hash.
 */
export function readAccess(reader: TableReader): Pick<ExportConfig, "access"> {
  const owner = reader.optional("owner", userName)?.value;
  const group = reader.optional("group", groupName)?.value;
  const written = reader.optional("mode", fileMode)?.value;
  if ((owner ?? group ?? written) === undefined) return {};
  const mode = written ?? (group === undefined ? 0o600 : 0o660);
  return { access: { ...(owner && { owner }), ...(group && { group }), mode } };
}

const groupName: Reader<string> = (value, problems) => {
  const name = text(value, problems);
  if (name === undefined || /^\w[\w.@ -]*$/.test(name)) return name;
  return fail(
    value,
    `${JSON.stringify(name)} is not a valid group; write a name or a number`,
    problems,
  );
};

/** Accepts only a string, because the TOML number 660 would be decimal. */
const fileMode: Reader<number> = (value, problems) => {
  if (value.kind !== "string" || !/^0?[0-7]{3}$/.test(value.value)) {
    return fail(
      value,
      'a mode must be three octal digits in quotes; write mode = "0660"',
      problems,
    );
  }
  const mode = parseInt(value.value, 8);
  if ((mode & 0o002) !== 0) {
    const fix = 'set group and write mode = "0660"';
    problems.warning(value.at, `any local user can read and write the volume; ${fix}`);
  }
  return mode;
};
