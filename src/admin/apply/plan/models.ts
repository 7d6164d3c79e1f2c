/** Decides which nodes are prepared for which groups, and from which node. It performs no I/O. */
import { writtenName } from "../../../config/constraints/instances.ts";
import { parseConfig } from "../../../config/parse.ts";
import type { Config, GroupConfig } from "../../../config/types.ts";
import type { HostFacts } from "../facts.ts";

/** A node whose version of a group's services other nodes are to get. */
export interface Model {
  /** The group, or the instance that the origin runs. */
  readonly group: string;
  readonly origin: string;
  readonly nodes: readonly string[];
  /** The cluster does not have the group yet. */
  readonly isArriving?: true;
}

/**
 * A new group is copied from its configured origin to all its nodes. Any other group is copied only to
 * new machines, so that no run brings back what an administrator has deleted.
 *
 * @param earlier the result for an earlier survey of the run. Its origins stay, because a group that
 * restarts or moves meanwhile must not leave a machine half prepared.
 */
export function modelsOf(
  config: Config,
  hosts: readonly HostFacts[],
  earlier: readonly Model[] = [],
): Model[] {
  const arriving = arrivingGroups(config, hosts).map(({ name, origin, candidates }) => ({
    group: name,
    origin: origin!,
    nodes: candidates.filter((node) => node !== origin),
    isArriving: true as const,
  }));
  const present = [...newMachinesByGroup(config, hosts)].flatMap(([name, nodes]) => {
    const model = earlier.find((it) => !it.isArriving && writtenName(it.group) === name) ??
      activeInstance(config, hosts, name);
    return model === undefined ? [] : [{ ...model, nodes }];
  });
  return [...arriving, ...present].filter(({ origin }) => hosts.some((it) => it.node === origin));
}

/** For each group that the cluster already has, its nodes that have never run an agent. */
export function newMachinesByGroup(
  { groups }: Config,
  hosts: readonly HostFacts[],
): Map<string, string[]> {
  const known = hosts.flatMap(({ status }) => status?.groups ?? []).map((it) =>
    writtenName(it.name)
  );
  const machines = hosts.filter(isNewMachine).map(({ node }) => node);
  const found = new Map<string, string[]>();
  for (const [name, instances] of Map.groupBy(groups, ({ name }) => writtenName(name))) {
    const nodes = machines.filter((node) => instances.some((it) => it.candidates.includes(node)));
    if (known.includes(name) && nodes.length > 0) found.set(name, nodes);
  }
  return found;
}

/** A node that is renamed gives up its votes, but keeps its revisions. */
function isNewMachine({ status, hasVoted, history }: HostFacts): boolean {
  return status === null && !hasVoted && history.length === 0;
}

/**
 * Only a candidate's report about itself counts. The other nodes have their knowledge from the network,
 * and the cluster key must not decide whose programs a node gets.
 */
function activeInstance(
  { groups }: Config,
  hosts: readonly HostFacts[],
  written: string,
): Omit<Model, "nodes"> | undefined {
  for (const { name, candidates } of groups.filter((it) => writtenName(it.name) === written)) {
    const active = hosts.filter(({ node }) => candidates.includes(node)).find(({ node, status }) =>
      status?.groups.some((it) => it.name === name && it.owner === node && it.state === "running")
    );
    if (active !== undefined) return { group: name, origin: active.node };
  }
  return undefined;
}

/**
 * The groups with an origin that the cluster has never had, not even under another name. Afterwards the
 * origin is a node like any other, and may be out of date, or a blank replacement.
 */
export function arrivingGroups(config: Config, hosts: readonly HostFacts[]): GroupConfig[] {
  const groups = config.groups.filter(({ origin }) => origin !== undefined);
  if (groups.length === 0) return [];
  const known = new Set(hosts.flatMap((host) => [
    ...host.status?.groups.map(({ name }) => `group:${name}`) ?? [],
    ...formerConfigs(config, host).flatMap(({ groups }) => groups.flatMap(marksOf)),
  ]));
  return groups.filter((group) => !marksOf(group).some((mark) => known.has(mark)));
}

function marksOf({ name, resources }: GroupConfig): string[] {
  const parts = resources.flatMap((it) => {
    if (it.kind === "systemd") return `unit:${it.unit}`;
    if (it.kind === "lsb") return `script:${it.script}`;
    return it.kind === "volume" ? `volume:${it.volume}` : [];
  });
  return [`group:${name}`, ...parts];
}

/** An attempt that was undone does not count, because its services have returned to the origin. */
function formerConfigs({ file, paths }: Config, host: HostFacts): Config[] {
  const { status, texts, history, revisions } = host;
  const parse = (text: string) => parseConfig(text, file, paths).config ?? [];
  // The undo of a setup stops the agents, and records no revision.
  const lasting = revisions.filter(({ number, isApplied, isCompleted }) =>
    isCompleted ||
    isApplied && status !== null && !revisions.some(({ undoes }) => undoes === number)
  );
  return [
    ...[...new Set(lasting.map(({ text }) => text))].flatMap(parse),
    ...texts.flatMap(parse)
      .filter(({ hash }) => hash === status?.config?.running || history.includes(hash)),
  ];
}
