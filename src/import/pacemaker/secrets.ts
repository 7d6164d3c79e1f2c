/** Finds the values that `cibsecret` has moved out of Pacemaker's configuration. */
import type { Item } from "../tree/item.ts";

/** The value of a parameter that is kept in a file. */
export const IN_FILE = "lrm://";
const SECRETS = "/var/lib/pacemaker/lrm/secrets";

/** Returns the path of the file, and notes at the parameter that the file must stay. */
export function secretFile(resource: string, name: string, parameter: Item | undefined): string {
  parameter?.requires(
    `the value is read from ${SECRETS}; keep that file on every data node`,
    "step",
  );
  return `${SECRETS}/${resource}/${name}`;
}
