/** Reads and validates the keys of a volume with `shared = true`. */
import type { Place, Problems } from "../syntax/problem.ts";
import { array, boolean, duration, placed, type TableReader, text } from "../syntax/schema.ts";
import type { GroupConfig, QuorumMode, VolumeConfig } from "../types.ts";
import { failback } from "../values/failback.ts";

/**
 * The default of `attach_timeout` in milliseconds, and its two lower limits. A Primary needs up to 3 s to
 * report that its thread is blocked.
 */
const ATTACH_TIMEOUT = { default: 10_000, least: 4000, deadtimes: 4 } as const;

/** Where the Primary of a shared volume runs. */
export type PrimaryPlacement = Pick<GroupConfig, "candidates" | "prefer" | "failback">;

/** The context for validating a shared volume. A value is undefined if `[cluster]` has errors. */
export interface SharingContext {
  readonly problems: Problems;
  readonly deadtime: number | undefined;
  readonly quorum: QuorumMode | undefined;
}

/** Returns undefined if the volume is not shared. `candidates` are the nodes of its replicas. */
export function readSharing(
  reader: TableReader,
  candidates: readonly string[],
  { problems, deadtime = 0 }: SharingContext,
): { attachTimeout: number; placement: PrimaryPlacement } | undefined {
  if (!reader.optional("shared", boolean)?.value) {
    const only = "this key applies only to a volume with shared = true";
    reader.refused("attach_timeout", `${only}; remove it`);
    for (const key of ["prefer", "failback"]) reader.refused(key, `${only}; move it to the group`);
    return undefined;
  }
  const least = Math.max(ATTACH_TIMEOUT.least, ATTACH_TIMEOUT.deadtimes * deadtime);
  const attachTimeout = reader.optional("attach_timeout", duration(least))?.value ??
    Math.max(ATTACH_TIMEOUT.default, least);
  const listed = reader.optional("prefer", array(placed(text), 0, "node names"))?.value ?? [];
  for (const { value, at } of listed.filter(({ value }) => !candidates.includes(value))) {
    problems.error(
      at,
      `${value} has no replica of this volume; specify ${candidates.join(" or ")}`,
    );
  }
  const prefer = listed.map(({ value }) => value);
  const back = reader.optional("failback", failback)?.value ?? "never";
  return { attachTimeout, placement: { candidates, prefer, failback: back } };
}

/** Reports the settings that a shared volume cannot have. */
export function checkSharing(
  volume: VolumeConfig,
  all: readonly VolumeConfig[],
  at: Place,
  { problems, quorum }: SharingContext,
): void {
  if (volume.shared === undefined) return;
  const refuse = (what: string) => problems.error(at, `a shared volume cannot ${what}`);
  if (volume.protocol === "A") {
    refuse(
      'use protocol = "A", because its clients keep running through a failover, which would ' +
        'lose acknowledged writes; use protocol = "C"',
    );
  }
  if (quorum === "survivor") {
    refuse(
      'be used with quorum = "survivor", because a network partition would create two ' +
        "Primaries; add a witness, or configure fencing",
    );
  }
  const { address, tcp } = volume.export;
  const other = all.find((each) => each !== volume && each.export.address === address);
  if (tcp !== undefined) {
    refuse(
      "be exported over TCP, because only the nodes of the cluster can be attached; use a Unix " +
        "socket or a device",
    );
  } else if (other !== undefined) {
    refuse(`use the same socket as volume ${other.name}; give each volume its own export`);
  }
}
