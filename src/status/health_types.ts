/**
 * The model of health. `status`, the dashboard, notifications, metrics and exit codes all derive
 * from one list of problems, so they cannot contradict each other. These types are part of the
 * status document: keys may be added but must not be renamed or removed.
 *
 * @module
 */

/**
 * `DOWN`: a group that should run is not serving. `DEGRADED`: every group is serving, but one more
 * failure would stop a group, or a redundant part is lost.
 */
export type Verdict = "OK" | "DEGRADED" | "DOWN";

/**
 * `critical`: a service is down or data is at risk. `warning`: redundancy is reduced. `info`: the
 * condition is harmless. It does not affect the verdict and is not an alarm.
 */
export type Severity = "critical" | "warning" | "info";

/** The part of the cluster that a problem concerns. */
export interface Subject {
  readonly kind: "cluster" | "node" | "link" | "group" | "volume";
  readonly name: string;
}

/** One action of a remedy. */
export interface Step {
  /** The node on which the action is performed. */
  readonly node: string;
  /** What the action achieves, as a sentence. */
  readonly text: string;
  /** A complete shell command, or null for a physical repair such as replacing a disk. */
  readonly command: string | null;
  /** The command asks for confirmation. A script that has decided to run it appends `--yes`. */
  readonly confirms?: true;
}

/** One way to resolve a problem. */
export interface Remedy {
  /** When to choose this remedy, as a sentence. */
  readonly text: string;
  /** The node whose data the steps destroy, or null if they destroy nothing. */
  readonly destroys: string | null;
  /** The actions, in order. */
  readonly steps: readonly Step[];
}

/** A condition that an administrator should know about. */
export interface Problem {
  /** Identifies the problem while it lasts. Every node that sees the problem gives the same id. */
  readonly id: string;
  /** The kind of problem, such as `node-unreachable`. Codes never change. */
  readonly code: string;
  readonly severity: Severity;
  readonly subject: Subject;
  /** When the answering node first saw the problem, in ISO 8601 format, or null if unknown. */
  readonly since: string | null;
  /** What is wrong, as one sentence. */
  readonly summary: string;
  /** The lines that show the cause, such as the output of a failed service. Absent, never empty. */
  readonly details?: readonly string[];
  readonly consequence: string;
  /** Alternatives, with the preferred one first. Empty if the problem resolves automatically. */
  readonly remedies: readonly Remedy[];
  /**
   * An administrator asked for the condition, or it is a normal step such as a switchover or a
   * resync. It counts for the verdict, but it is not an alarm.
   */
  readonly planned?: true;
  /** The condition was planned or harmless at first, and has exceeded its time limit. */
  readonly overdue?: true;
  /** An administrator has accepted the warning, so its severity is `info`. */
  readonly acknowledged?: Acknowledgement;
  /** The groups that are not serving because of the problem. Any such group makes it `DOWN`. */
  readonly stops?: readonly string[];
}

/** An administrator's acceptance of a warning. Its times are in ISO 8601 format. */
export interface Acknowledgement {
  /** The id of the problem. */
  readonly problem: string;
  readonly reason: string;
  /** The user who ran the command on `node`. */
  readonly by: string;
  readonly node: string;
  readonly at: string;
  readonly until: string | null;
  /** The accepted lines of the problem. Any other line makes it a warning again. */
  readonly cause: readonly string[];
}

/** The failure of one part of the cluster. */
export interface SingleFailure {
  readonly kind: "node" | "disk" | "link";
  readonly node: string;
  /** The volume of a disk, or the address of a link. */
  readonly name?: string;
}

/** Whether a group would survive a failure now. */
export interface Readiness {
  readonly group: string;
  /** Whether the group would fail over if its active node failed now. */
  readonly ready: boolean;
  /** Why the group cannot fail over, or null if it can. */
  readonly reason: string | null;
  /** The failures that would each stop the group until an administrator acts. */
  readonly stoppedBy: readonly SingleFailure[];
  /** The state of its virtual machines that would stay on the active node. */
  readonly without?: string;
  /** Why a ready group might not work after all, such as a difference between the nodes or unknown memory. */
  readonly doubt?: string;
  /** The nodes that could take over a ready group, but from which it has not served. */
  readonly untested?: readonly string[];
  /** The nodes that could take it over, and from which it has served. `at` is in ISO 8601 format. */
  readonly served?: readonly {
    readonly node: string;
    readonly at: string;
    /** The group has no endpoint, so no request has confirmed that it works. */
    readonly onlyStarted?: true;
  }[];
  /** The last successful rehearsal of each reachable node. `at` is in ISO 8601 format. */
  readonly rehearsed?: readonly {
    readonly node: string;
    readonly at: string;
    /** The resources that were left out, if the rehearsal was incomplete. */
    readonly omitted?: string;
  }[];
}

/** The health of the cluster as one node sees it. */
export interface ClusterHealth {
  readonly verdict: Verdict;
  /** The most severe problem comes first. A problem hides the symptoms that it causes. */
  readonly problems: readonly Problem[];
  /** One entry for each group. */
  readonly failover: readonly Readiness[];
}

/** The last run of a hook on the reporting node. */
export interface HookStatus {
  readonly name: string;
  readonly event: string;
  /** The name of the group, or the id of the problem. */
  readonly about: string;
  /** When the run ended, in ISO 8601 format. */
  readonly at: string;
  /** Why the run failed, or null if it succeeded. */
  readonly failure: string | null;
}
