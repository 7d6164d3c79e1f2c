/** The defaults of the `[paths]` table. */
import type { PathsConfig } from "../types.ts";

/** Where state and sockets live unless the file or the command line says otherwise. */
export const DEFAULT_PATHS: PathsConfig = {
  state: "/var/lib/bascule",
  runtime: "/run/bascule",
};
