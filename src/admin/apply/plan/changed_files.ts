/** Finds the scripts, certificates and secrets that a run changes, and the groups that use them. */
import type { Config, GroupConfig } from "../../../config/types.ts";
import { referencedFiles } from "../../../resource/host/named_files.ts";
import { digestIn, type Revision } from "../../../revisions/revision.ts";
import type { HostFacts } from "../facts.ts";
import type { Situation } from "./situation.ts";

/** The revision that the cluster runs. */
export function presentRevision({ revisions, status }: Situation): Revision | undefined {
  return revisions.find(({ isApplied, hash }) => isApplied && hash === status?.config?.running);
}

/** The files that a node receives, and those that were edited on it since its last revision. */
export function changedFilesOn({ config }: Situation, host: HostFacts): string[] {
  const { files, digests, revisions } = host;
  // A stage is not watched for long, so its files are still new to the last one.
  const last = revisions.find(({ isApplied, goal }) => isApplied && goal === undefined);
  const isEdited = (path: string) =>
    last !== undefined && path in digests && digests[path] !== digestIn(last, path);
  return referencedFiles(config).filter(({ nodes }) => nodes.includes(host.node))
    .map(({ path }) => path).filter((path) => files.includes(path) || isEdited(path));
}

/** The files that change on one of the `hosts`. */
export function changedFiles(situation: Situation, hosts = situation.hosts): string[] {
  return [...new Set(hosts.flatMap((host) => changedFilesOn(situation, host)))];
}

/** Whether the run changes a script of a revision, rather than bringing a node up to date. */
export function changesScriptOf(situation: Situation, revision: Revision): boolean {
  const holders = situation.hosts.filter(({ revisions }) =>
    revisions.some(({ number, hash }) => number === revision.number && hash === revision.hash)
  );
  const changed = changedFiles(situation, holders);
  return revision.files.some(({ path, isStored }) => isStored && changed.includes(path));
}

/**
 * Selects the scripts that an undo takes back: those that the run has copied, and those of the groups
 * that have failed. Any other script may have been corrected by hand since the last revision.
 */
export function isRestoredBy(
  config: Config,
  hosts: readonly Pick<HostFacts, "files">[],
  failed: readonly string[],
): (path: string) => boolean {
  return (path) =>
    hosts.some(({ files }) => files.includes(path)) ||
    groupsUsing(config, [path]).some((name) => failed.includes(name));
}

/** Whether a file is a script, and not a certificate or secret, of which no revision has a copy. */
export function isScript(config: Config, path: string): boolean {
  return referencedFiles(config).some((it) => it.path === path && it.kind === "script");
}

/** The groups whose resources, checks or volumes use one of these files. */
export function groupsUsing(config: Config, paths: readonly string[]): string[] {
  if (paths.length === 0) return [];
  return config.groups.filter((group) =>
    referencedFiles(reducedTo(config, group)).some(({ path }) => paths.includes(path))
  ).map(({ name }) => name);
}

/** Alerts, fence methods and hooks have no influence on whether a group keeps running. */
function reducedTo(config: Config, group: GroupConfig): Config {
  const { alert: _, ...cluster } = config.cluster;
  return {
    ...config,
    cluster,
    nodes: config.nodes.map((node) => ({ ...node, fence: [] })),
    hooks: [],
    groups: [group],
    volumes: config.volumes.filter(({ name }) =>
      group.resources.some(({ id }) => id === `volume:${name}`)
    ),
  };
}
