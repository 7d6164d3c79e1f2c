/**
 * Checks the source of a bind mount against the other mounts of the configuration.
 *
 * @module
 */

import { lineReference, type Problems } from "../syntax/problem.ts";
import { type Field, normalPath } from "../syntax/schema.ts";
import type { MountResource } from "../types.ts";
import type { Claims } from "../values/claims.ts";

/** Whether a mount is a bind mount. Its `device` is then the source directory or file. */
export function isBind({ options = "" }: { readonly options?: MountResource["options"] }): boolean {
  return options.split(",").some((option) => option === "bind" || option === "rbind");
}

/**
 * The source must be mounted before it is bound. Otherwise the bind mount would show the local
 * directory underneath, and the service would write data that is not replicated.
 *
 * @param mounted the earlier mount points of the same group
 */
export function checkSource(
  { value, at }: Field<string>,
  mounted: readonly string[],
  claims: Claims,
  problems: Problems,
): void {
  const source = normalPath(value);
  const names = source.split("/");
  const around = names.slice(1).map((_, index) => names.slice(0, index + 2).join("/"));
  const foreign = around.find((path) =>
    claims.owner(`mount point ${path}`) !== undefined && !mounted.includes(path)
  );
  if (foreign !== undefined) {
    problems.error(
      at,
      `the source ${source} is on ${foreign}, which another group mounts; put both mounts in one ` +
        `group, with ${foreign} first`,
    );
  } else if (!around.some((path) => mounted.includes(path))) {
    problems.hazard(
      at,
      { kind: "local-bind-source", subject: source },
      `the source ${source} is not on an earlier mount of this group, so its contents may not be ` +
        "replicated; move it to the file system of a volume",
    );
  }
  for (const path of around) claims.note(`bind source on ${path}`, at);
}

/** Reports a mount point that contains the source of an earlier bind mount, or its own source. */
export function checkHidesNoSource(
  { value: path, at }: Field<string>,
  claims: Claims,
  problems: Problems,
): void {
  const source = claims.owner(`bind source on ${path}`);
  if (source === undefined) return;
  problems.error(
    at,
    `${path} would hide the source of a bind mount, ${source.key} ${lineReference(source)}; list ` +
      "the mount that contains the source first, and the bind mount after it in the same group",
  );
}
