/**
 * Combines the facts of all nodes into one picture of the cluster, for the parts of the planner.
 */
import type { ReportedDifferences } from "../../../config/changes/change.ts";
import { formatDifferences } from "../../../config/changes/change_text.ts";
import { diffConfigs } from "../../../config/changes/diff.ts";
import { groupWithVolume } from "../../../config/constraints/group_transition.ts";
import { parseConfig } from "../../../config/parse.ts";
import type { Config, GroupConfig, VolumeConfig } from "../../../config/types.ts";
import type { GroupStatus, StatusDocument } from "../../../status/types.ts";
import type { HostFacts, Login, Pending, Survey, Target } from "../facts.ts";
import type { Interruption, Step, Work } from "../steps.ts";

/** The administrator's choices. */
export interface Choices {
  /** The node on which the command runs. */
  readonly self: string;
  /** For each volume to adopt, the node that has its data. */
  readonly adopt: ReadonlyMap<string, string>;
  /** The new volumes that may start empty although they may have copies. */
  readonly empty?: readonly string[];
  readonly ignoreChecks: boolean;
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

  constructor(readonly target: Target, { hosts, leaving }: Survey, readonly choices: Choices) {
    const config = this.config = target.config;
    this.hosts = hosts;
    this.leaving = leaving;
    const rank = ({ quorum, node }: StatusDocument) =>
      2 * Number(quorum.have) + Number(node === choices.self);
    this.statuses = hosts.flatMap(({ status }) => status ?? []).sort((a, b) => rank(b) - rank(a));
    this.status = this.statuses[0];
    this.skipped = config.nodes.map(({ name }) => name).filter((name) => !this.host(name));
    // A node that was lost during a run keeps its record, although the others have finished.
    const isFinished = hosts.some(({ pending, history }) => !pending && history[0] === config.hash);
    this.unfinished = hosts.flatMap(({ pending }) => pending ?? [])
      .map((pending) => isFinished ? { ...pending, previous: null } : pending)
      .find(({ hash }) => hash === config.hash);
    this.#known = [...new Set(hosts.flatMap(({ texts }) => texts))].flatMap((text) => {
      const parsed = parseConfig(text, config.file, config.paths).config;
      return parsed === undefined ? [] : [{ config: parsed, text }];
    });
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
