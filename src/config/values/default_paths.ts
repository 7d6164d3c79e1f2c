/** The default locations of the key file and the directories. */
import type { PathsConfig } from "../types.ts";

/** The default of `cluster.key_file`. */
export const DEFAULT_KEY_FILE = "/etc/bascule/key";

/** Where state and sockets live unless the file or the command line says otherwise. */
export const DEFAULT_PATHS: PathsConfig = {
  state: "/var/lib/bascule",
  runtime: "/run/bascule",
};
