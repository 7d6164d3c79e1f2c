/**
 * The files that every installation under systemd has beside the executable. The packages and
 * `bascule apply` both install this list, so that a node behaves the same whichever has set it up.
 */

/** A file of the folder `config`. */
export interface InstalledFile {
  readonly name: string;
  /** Its absolute path. A unit has none, because packages and `apply` use different folders. */
  readonly path?: string;
  read(): Promise<{ readonly default: string }>;
}

/** The bundler needs each import to be written out. */
export const INSTALLED_FILES: readonly InstalledFile[] = [{
  name: "bascule.service",
  read: () => import("../../config/bascule.service", { with: { type: "text" } }),
}, {
  name: "bascule-witness@.service",
  read: () => import("../../config/bascule-witness@.service", { with: { type: "text" } }),
}, {
  name: "needrestart.conf",
  path: "/etc/needrestart/conf.d/bascule.conf",
  read: () => import("../../config/needrestart.conf", { with: { type: "text" } }),
}];
