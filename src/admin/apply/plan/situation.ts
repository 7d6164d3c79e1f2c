/**
 * Combines the facts of all nodes into one picture of the cluster, for the parts of the planner.
 */
import type { ReportedDifferences } from "../../../config/changes/change.ts";
import { formatChange, formatDifferences } from "../../../config/changes/change_text.ts";
import { diffConfigs } from "../../../config/changes/diff.ts";
import { groupWithVolume } from "../../../config/constraints/group_transition.ts";
import { parseConfig } from "../../../config/parse.ts";
import type { Config, GroupConfig, VolumeConfig } from "../../../config/types.ts";
import type { GroupStatus, StatusDocument } from "../../../status/types.ts";
import type { HostFacts, Login, Pending, Survey, Target } from "../facts.ts";
import type { Interruption, Step, Work } from "../steps.ts";
import type { Draft } from "../../../revisions/drafts.ts";
import { newestHistory, type Provenance, type Revision } from "../../../revisions/revision.ts";

/** The administrator's choices. */
export interface Choices {
  /** The node on which the command runs, or else the first node. */
  readonly self: string;
  readonly draft?: Draft | undefined;
  readonly provenance?: Provenance;
  /** Whether newer revisions and unapplied edits may be overwritten. */
  readonly overwrite?: boolean;
  /** Whether accounts may be given the ids that they have on the origin of a new group. */
  readonly renumber?: boolean;
  /** For each volume to adopt, the node that has its data. */
  readonly adopt: ReadonlyMap<string, string>;
  /** The new volumes that may start empty although they may have copies. */
  readonly empty?: readonly string[];
  /** Whether new volumes are filled from their backups. */
  readonly restore?: boolean;
  /** The node that keeps the data and the services when the cluster ends. */
  readonly release?: string | undefined;
  readonly ignoreChecks: boolean;
  /** Whether new bind sources and services may use data that is not replicated. */
  readonly allowsUnreplicated?: boolean;
  /** Whether the run ends with a drill of each group that it creates. */
  readonly drills?: boolean;
}

const SAME = formatDifferences({ live: [], restart: [], refused: [] });

/** Creates a step. */
export function step(node: string, work: Work, interrupts: readonly Interruption[] = []): Step {
  return { node, ...work, interrupts };
}

/** The group that makes a volume Primary. */
export function groupOfVolume(config: Config, volume: string): GroupConfig | undefined {
  const group = groupWithVolume(config, volume);
  return config.groups.find(({ name }) => name === group);
}

/** The planner's input, and the obstacles and notes that it has found. */
export class Situation {
  readonly obstacles: string[] = [];
  readonly notes: string[] = [];
  readonly config: Config;
  readonly hosts: readonly HostFacts[];
  readonly leaving: readonly Login[];
  readonly statuses: readonly StatusDocument[];
  /** The status of an agent with quorum if there is one, and preferably of the local agent. */
  readonly status: StatusDocument | undefined;
  /** The configured nodes that were not surveyed. */
  readonly skipped: readonly string[];
  /** The remaining work of an earlier run for the same configuration. */
  readonly unfinished: Pending | undefined;
  readonly #known: readonly Target[];

  constructor(readonly target: Target, readonly survey: Survey, readonly choices: Choices) {
    const { hosts, leaving } = survey;
    const config = this.config = target.config;
    this.hosts = hosts;
    this.leaving = leaving;
    const rank = ({ quorum, node }: StatusDocument) =>
      2 * Number(quorum.have) + Number(node === choices.self);
    this.statuses = hosts.flatMap(({ status }) => status ?? []).sort((a, b) => rank(b) - rank(a));
    this.status = this.statuses[0];
    this.skipped = config.nodes.map(({ name }) => name).filter((name) => !this.host(name));
    // A node that was lost during a run keeps its record, although the others have finished.
    // The hash does not tell if only a script has changed, so the number is compared too.
    const isFinished = ({ revision = 0 }: Pending) =>
      hosts.some(({ pending, history, revisions }) =>
        !pending && history[0] === config.hash &&
        (revisions.find((it) => it.isCompleted)?.number ?? revision) >= revision
      );
    // An undo runs the commands of the previous configuration, so a witness must not supply it.
    const isWitness = ({ node }: HostFacts) =>
      config.nodes.some(({ name, witness }) => name === node && witness);
    this.unfinished = [
      ...hosts.filter((host) => !isWitness(host)).flatMap(({ pending }) => pending ?? []),
      ...hosts.filter(isWitness).flatMap(({ pending }) =>
        pending ? { ...pending, previous: null } : []
      ),
    ]
      .map((pending) => isFinished(pending) ? { ...pending, previous: null } : pending)
      .find(({ hash }) => hash === config.hash);
    this.#known = [...new Set(hosts.flatMap(({ texts }) => texts))].flatMap((text) => {
      const parsed = parseConfig(text, config.file, config.paths).config;
      return parsed === undefined ? [] : [{ config: parsed, text }];
    });
  }

  /** The revisions of the most advanced node that runs the cluster's configuration. */
  get revisions(): readonly Revision[] {
    const current = this.status?.config?.pushed ?? this.status?.config?.running;
    const members = this.hosts.filter(({ status }) => status?.config?.running === current);
    return newestHistory(members.length > 0 ? members : this.hosts);
  }

  /** Whether this is the last configuration that worked before a run that has not succeeded. */
  get isWayBack(): boolean {
    const { hash } = this.config;
    const failed = this.host(this.choices.self)?.pending?.hash ?? hash;
    return failed !== hash && this.hosts.some(({ history }) => history[0] === hash) &&
      this.hosts.every(({ history }) => history[0] !== failed);
  }

  /** The configuration from which an unfinished series of stages has started, if there is one. */
  get beforeStages(): Target | undefined {
    const applied = this.revisions.filter(({ isApplied }) => isApplied);
    const text = applied[0]?.goal && applied.find(({ goal }) => goal === undefined)?.text;
    const config = text && parseConfig(text, this.config.file, this.config.paths).config;
    return config ? { config, text } : undefined;
  }

  /** The configuration that the cluster runs, if some node still has its text. */
  get running(): Config | undefined {
    return this.known(this.status?.config?.running)?.config;
  }

  /** The group that serves a volume before the change. */
  presentGroupOf(volume: string): string | undefined {
    return this.running && groupWithVolume(this.running, volume);
  }

  /** The changed settings, for people. */
  get changeLines(): string[] {
    const lines = this.hosts.flatMap(({ node, status }) => {
      const running = this.known(status?.config?.running)?.config;
      if (!running) return [...this.differences(node).live, ...this.differences(node).restart];
      const { live, restart } = diffConfigs(running, this.config, node);
      // An agent must keep reporting the internal key, which the commands of version 0.6.0 expect.
      return [...live, ...restart].map((it) =>
        formatChange(it.key === "candidates" ? { ...it, key: "nodes" } : it)
      );
    });
    return [...new Set(lines)];
  }

  host(node: string): HostFacts | undefined {
    return this.hosts.find((each) => each.node === node);
  }

  /** Adds an obstacle unless the command can start and stop the agent of a node. */
  requireStartable(node: string): void {
    const why = this.host(node)?.unstartable;
    if (why) this.obstacles.push(`${node}: ${why}`);
  }

  /** Whether an agent controls a resource on this node. One that has just crashed may adopt it. */
  controls({ node, status }: HostFacts, id: string): boolean {
    const groups = status?.groups ?? this.status?.groups.filter(({ owner }) => owner === node) ??
      [];
    return groups.some(({ resources }) => resources.some((each) => each.id === id));
  }

  /** The volumes that a group does not have yet on its active node. */
  gainsOf({ name, owner }: GroupStatus): VolumeConfig[] {
    const { starts = [] } = this.differences(owner!).groups?.find((it) => it.group === name) ?? {};
    return this.config.volumes.filter((volume) => starts.includes(`volume:${volume.name}`));
  }

  /** The configuration with this hash, if some node still has its text. */
  known(hash: string | undefined): Target | undefined {
    return this.#known.find(({ config }) => config.hash === hash);
  }

  /** The groups that have an active node and are not stopped. */
  get activeGroups(): GroupStatus[] {
    return (this.status?.groups ?? []).filter(({ owner, state }) =>
      owner !== null && state !== "stopped" && state !== "failed"
    );
  }

  /** The active node of the group that has or gains a volume. */
  ownerOf(volume: string): string | undefined {
    const group = groupWithVolume(this.config, volume);
    return this.status?.groups.find(({ name }) => name === group)?.owner ?? undefined;
  }

  /**
   * How the agent of a node would take the configuration. Its own report is preferred, because it
   * may be an older version. The executor plans again once every agent has seen the file.
   */
  differences(node: string): ReportedDifferences {
    const own = this.host(node)?.status?.config;
    const { hash } = this.config;
    if (own === undefined || own.running === hash) return SAME;
    if (own.file === hash) return own;
    const running = this.known(own.running)?.config;
    if (running !== undefined) return formatDifferences(diffConfigs(running, this.config, node));
    return this.statuses.map(({ config }) => config)
      .find((other) => other?.running === own.running && other.file === hash) ?? SAME;
  }
}
