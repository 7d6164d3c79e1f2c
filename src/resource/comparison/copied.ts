/**
 * The record of what `bascule apply` has copied between this node and another one. The comparison adds
 * it to what the scan finds, so a cluster without a record compares only what it always has.
 */
import { statePath } from "../../base/state_entries.ts";
import { runsPrograms } from "../../config/constraints/kind_traits.ts";
import type { Config, GroupConfig } from "../../config/types.ts";
import { readTextOrEmpty } from "../../os/best_effort.ts";

/** What was made equal for one group. */
export interface Copied {
  /** Files, and directories whose files are compared one by one. */
  readonly paths: readonly string[];
  /** The files below those that were left out on purpose. */
  readonly except: readonly string[];
  /** Directories that are compared by one digest. */
  readonly trees: readonly string[];
  readonly packages: readonly string[];
}

/** The format of the file. Its keys are the ids of services, which outlast the name of their group. */
export type CopiedRecord = Readonly<Record<string, Copied>>;

/** Where a group's part of the record is. */
export interface CopiedPlace {
  readonly file: string;
  readonly services: readonly string[];
}

/** The place for one group, or for several. */
export function copiedPlace({ paths }: Config, ...groups: readonly GroupConfig[]): CopiedPlace {
  const services = groups.flatMap(({ resources }) => resources).filter(runsPrograms);
  return {
    file: statePath(paths.state, "apply-copied.json"),
    services: services.map(({ id }) => id),
  };
}

/** Everything that is in one of the parts. */
export function unionOf(...parts: readonly (Partial<Copied> | undefined)[]): Copied {
  const all = (key: keyof Copied) => [...new Set(parts.flatMap((it) => it?.[key] ?? []))].sort();
  return {
    paths: all("paths"),
    except: all("except"),
    trees: all("trees"),
    packages: all("packages"),
  };
}

/** A missing or damaged record counts as empty. */
export function copiedIn(text: string, { services }: CopiedPlace): Copied {
  try {
    const record: CopiedRecord = JSON.parse(text);
    return unionOf(...services.map((id) => record[id]));
  } catch {
    return unionOf();
  }
}

function copiedFor(config: Config, ...groups: readonly GroupConfig[]): Copied {
  const place = copiedPlace(config, ...groups);
  return copiedIn(readTextOrEmpty(place.file), place);
}

/** The paths that were copied for any group. */
export function copiedPaths(config: Config): readonly string[] {
  return copiedFor(config, ...config.groups).paths;
}

/** The settings that were copied for a group, including directories that are compared as a whole. */
export function recordedPaths(config: Config, group: GroupConfig): string[] {
  const { paths, trees } = copiedFor(config, group);
  return [...paths, ...trees.filter((path) => path.startsWith("/etc/"))];
}
