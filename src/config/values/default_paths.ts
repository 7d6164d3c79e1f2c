/** The default locations of the key file and the directories. */
import type { PathsConfig } from "../types.ts";

/** The default of `cluster.key_file`. */
export const DEFAULT_KEY_FILE = "/etc/bascule/key";

/**
 * The default directories for state and sockets. The configuration file and the command line can
 * override them.
 */
export const DEFAULT_PATHS: PathsConfig = {
  state: "/var/lib/bascule",
  runtime: "/run/bascule",
};
