/**
 * Lists every entry of the state directory. Only a listed name has a path, so the reference page and
 * `bascule apply --release` know every file that the program writes.
 */

/**
 * What depends on an entry, which decides whether it may be deleted or restored.
 *
 * - A `cache` is rebuilt automatically.
 * - A `record` is history or progress that cannot be rebuilt, but no guarantee depends on it.
 * - A `safeguard` protects data or a service.
 * - An old copy of a `vote` would break a promise.
 */
export type Importance = "cache" | "record" | "safeguard" | "vote";

/** One kind of file or subdirectory. */
export interface StateEntry {
  /** `agent`, or the command that writes the entry. */
  readonly writer: string;
  readonly importance: Importance;
  /** Whether the entry would mislead a later agent after the cluster has been dissolved. */
  readonly ofCluster: boolean;
  readonly content: string;
}

const ofNode = (writer: string, importance: Importance, content: string): StateEntry => (
  { writer, importance, ofCluster: false, content }
);
const ofCluster = (writer: string, importance: Importance, content: string): StateEntry => (
  { writer, importance, ofCluster: true, content }
);

/** The entries by subject. `VOLUME`, `PATH` and `NUMBER` stand for a variable part of the name. */
export const STATE_SECTIONS = {
  "Votes and identity": {
    "voter.log": ofCluster("agent", "vote", "The promises and votes of the node."),
    "voter.mark": ofCluster("agent", "vote", "The length of `voter.log` that has been answered."),
    "voter.log.lost-NUMBER": ofNode("agent", "record", "An unusable `voter.log`, for diagnosis."),
    "voter.mark.lost-NUMBER": ofNode("agent", "record", "The `voter.mark` of that log."),
    "voter.lock": ofNode("agent", "cache", "The lock that keeps out a second agent."),
    "hold": ofCluster("agent", "safeguard", "How long a restarted agent must refuse failovers."),
    "incarnation": ofNode("agent", "safeguard", "A number that increases with each start."),
    "seen-votes.json": ofCluster(
      "agent",
      "safeguard",
      "The progress of the other voters, which reveals a node that was restored from a backup.",
    ),
    "owner.json": ofCluster(
      "agent",
      "safeguard",
      "The cluster's name and the fingerprints of its keys. The agent does not start if neither matches.",
    ),
    "links": ofNode("agent", "cache", "The peers' addresses."),
    "probe": ofNode("agent", "cache", "An empty file that tests whether the disk is writable."),
  },
  "Configuration": {
    "revisions": ofCluster("agent and commands", "record", "The revisions, with their scripts."),
    "running-config.json": ofCluster(
      "agent",
      "safeguard",
      "The last configuration, with which the agent starts after a crash or if the file is invalid.",
    ),
    "known-files.json": ofCluster(
      "agent",
      "safeguard",
      "The hashes of the configurations that the node ran, and the resources that they reserve.",
    ),
    "seen-push": ofNode("earlier versions", "record", "The predecessor of `known-files.json`."),
  },
  "Progress of commands": {
    "apply-applied.json": ofCluster(
      "earlier versions",
      "record",
      "The last configuration that worked.",
    ),
    "apply-history.json": ofCluster(
      "earlier versions",
      "record",
      "The hashes of those that worked.",
    ),
    "apply-pending.json": ofCluster("`apply`", "safeguard", "The remaining work of a run."),
    "apply-undone.json": ofCluster("`apply`", "record", "Marks a change that was undone."),
    "apply-keeper.json": ofCluster(
      "`apply`",
      "safeguard",
      "The node that keeps the services in an unfinished `--release`.",
    ),
    "apply-taken.json": ofCluster(
      "`apply`",
      "safeguard",
      "The former state of the services that a run has taken over.",
    ),
    "apply-installed.json": ofNode(
      "`apply`",
      "record",
      "What was installed for a new group and when, and which preparations have not ended.",
    ),
    "apply-copied.json": ofNode(
      "`apply`",
      "record",
      "The files and packages that were copied for a new group, which the nodes then compare.",
    ),
    "apply-copies": ofNode(
      "`apply`",
      "safeguard",
      "The progress of copies from the origin of a group, and the places of the originals.",
    ),
    "apply-upgraded.json": ofCluster("`apply`", "record", "Marks an agent that must restart."),
    "apply-format-VOLUME.json": ofCluster(
      "`apply`",
      "safeguard",
      "The progress of a new file system.",
    ),
    "apply-restore-VOLUME.json": ofCluster("`apply`", "safeguard", "The backup being restored."),
    "update.json": ofNode("`update`", "record", "The progress of a rolling update."),
    "update.lock": ofNode("`update`", "cache", "The lock that keeps out a second update."),
    "released": ofNode("`apply`", "vote", "The entries of a cluster that `--release` dissolved."),
  },
  "Volumes": {
    "replica-VOLUME.json": ofCluster(
      "agent and commands",
      "safeguard",
      "The disk of the replica and the progress of its metadata, which reveal an old copy.",
    ),
    "disk-VOLUME.json": ofCluster(
      "agent and commands",
      "safeguard",
      "The evidence that reveals whether another program has used the disk.",
    ),
    "replacement-VOLUME.json": ofCluster(
      "`volume create`",
      "record",
      "A new data disk that the agent has not opened yet.",
    ),
    "checksums-VOLUME": ofCluster(
      "agent",
      "record",
      "The checksums that identify a damaged replica. The next scrub computes them again.",
    ),
    "device-VOLUME": ofNode("agent", "safeguard", "The NBD device that the agent has connected."),
    "VOLUME.meta": ofNode(
      "agent and commands",
      "safeguard",
      "The metadata of a replica, if `meta_disk` specifies this path.",
    ),
    "VOLUME.store": ofNode(
      "agent and commands",
      "safeguard",
      "The snapshots of a replica, if `store` specifies this path.",
    ),
  },
  "Snapshots and backups": {
    "ages-VOLUME.json": ofNode("agent", "cache", "The ages of the snapshots during this boot."),
    "backup-VOLUME.json": ofNode("agent and commands", "cache", "The results of the backups."),
    "offsite-VOLUME.json": ofNode("agent and commands", "cache", "The last off-site copy."),
    "restore-test-VOLUME.json": ofNode("agent and commands", "record", "The last restore test."),
    "rehearsals.json": ofNode("agent", "record", "The results of the rehearsals."),
  },
  "Services": {
    "addresses": ofNode(
      "agent",
      "safeguard",
      "The virtual IP addresses that the node has served, which the agent may remove after a boot.",
    ),
    "gates": ofNode("agent and commands", "record", "The units that have had a start gate."),
    "guests": ofNode("agent and commands", "safeguard", "The guests' TPM and UEFI state."),
    "self-fences": ofNode("agent", "record", "The node's resets after a failed stop."),
    "evidence.json": ofCluster("agent", "record", "When each group last served from each node."),
    "profiles.json": ofNode("agent", "cache", "The newest profile of each group."),
    "mounted.PATH": ofNode("agent", "record", "The time of the last mount on a mount point."),
    "sizes.PATH": ofNode("agent", "record", "The sizes of the files that this mount has hidden."),
    "hidden.PATH": ofNode("agent", "record", "An unacknowledged report of hidden files."),
    "hidden-mail.PATH": ofNode("agent", "record", "The mail queue among these files."),
  },
  "Logs and monitoring": {
    "journal.jsonl": ofNode("agent", "record", "The event log."),
    "journal.1.jsonl": ofNode("agent", "record", "The previous file of the event log."),
    "peer-events.json": ofNode("agent", "record", "Copies of the other nodes' last events."),
    "logs": ofNode("agent", "record", "The output of the resources."),
    "notifications.json": ofNode("agent", "cache", "The recent notifications and their delivery."),
    "acknowledgements.json": ofNode("agent", "cache", "The acknowledged problems."),
    "endpoints.json": ofNode("agent", "cache", "The measured availability of the endpoints."),
    "inspection.json": ofNode("agent", "cache", "The findings of the last host inspections."),
  },
} as const;

type Sections = typeof STATE_SECTIONS;
type Listed = { [Title in keyof Sections]: keyof Sections[Title] }[keyof Sections];
type Filled<Name> = Name extends `${infer Before}${"VOLUME" | "PATH" | "NUMBER"}${infer After}`
  ? `${Before}${string}${After}`
  : Name;

/** The name of a listed entry. */
export type StateName = Filled<Listed>;

/** The path of a listed entry. */
export type StatePath = string & { readonly isListed: true };

/** The path of an entry of the state directory `directory`. */
export function statePath(directory: string, name: StateName): StatePath {
  return `${directory}/${name}` as StatePath;
}

/** The entry that has this name, or undefined if the program writes no such file. */
export function stateEntryOf(name: string): StateEntry | undefined {
  return Object.values(STATE_SECTIONS).flatMap((section) => Object.entries<StateEntry>(section))
    .find(([listed]) => patternOf(listed).test(name))?.[1];
}

function patternOf(listed: string): RegExp {
  const fixed = listed.replaceAll(".", "\\.");
  return new RegExp(`^${fixed.replace(/VOLUME|PATH/, ".+").replace("NUMBER", "\\d+")}$`);
}
