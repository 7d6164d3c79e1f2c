/**
 * Validates the names of clusters, nodes, volumes and groups.
 *
 * @module
 */

import type { Place, Problems } from "../syntax/problem.ts";

/** Whether a text is a host name: RFC 1123 labels joined by dots. */
export function isHostName(name: string): boolean {
  return name.length <= 253 &&
    name.split(".").every((label) => /^[A-Za-z0-9]([A-Za-z0-9-]{0,61}[A-Za-z0-9])?$/.test(label));
}

/** Whether a text can name a node. Linux accepts underscores in host names, so some hosts have them. */
export function isNodeName(name: string): boolean {
  return isHostName(name.replaceAll("_", "-"));
}

/**
 * Whether a text is valid as the name of a cluster, volume, group or process. These names are also
 * used as file names.
 */
export function isPlainName(name: string): boolean {
  return /^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$/.test(name);
}

/** Like {@link isPlainName}, but also records an error if the name is invalid. */
export function checkPlainName(name: string, at: Place, problems: Problems): boolean {
  if (isPlainName(name)) return true;
  problems.error(
    at,
    `${JSON.stringify(name)} is not a valid name; use at most 64 letters, digits, dots, ` +
      "hyphens and underscores, starting with a letter or digit",
  );
  return false;
}
