/**
 * Divides an edit that a running cluster cannot take at once into configurations that it can take.
 * Each of them is valid on its own, so a failure between two stages is an ordinary failover.
 */
import { isDeepStrictEqual } from "node:util";
import { listed } from "../../../base/format.ts";
import { formatEndpoint } from "../../../base/ip.ts";
import { movedResources } from "../../../config/changes/moved_resources.ts";
import { splitsCluster } from "../../../config/changes/link_changes.ts";
import { writtenName } from "../../../config/constraints/instances.ts";
import { valueAt } from "../../../config/syntax/toml_edit.ts";
import type { Config, NodeConfig } from "../../../config/types.ts";
import type { Target } from "../facts.ts";
import { resyncStages } from "./first_resync.ts";
import { type Edit, edited, type Stage } from "./stage.ts";
import { type Side, sidesOf, stateOf } from "./sides.ts";
import { groupOfVolume, type Situation } from "./situation.ts";
import { identityOf } from "../../../protocol/layout.ts";
import { isStoppedByOperator } from "../../../status/health/survey.ts";

/** The stages up to and including the target. There are none if it needs none, or none are possible. */
export function stagesOf(situation: Situation): Stage[] {
  const { status, statuses, hosts, target, skipped } = situation;
  const areReady = status?.quorum.have && skipped.length === 0 &&
    hosts.every((it) => it.status);
  const start = situation.known(status?.config?.pushed ?? status?.config?.running);
  if (!areReady || start === undefined || start.config.hash === target.config.hash) return [];
  const { hash } = start.config;
  const stages: Stage[] = [];
  const fills = unfilledDisks(situation, start);
  if (
    fills.length > 0 || statuses.some(({ config }) => config?.running !== hash) ||
    hosts.some((it) => it.pending?.hash === hash)
  ) {
    const isStage = situation.revisions.some((it) => it.hash === hash && it.goal !== undefined);
    if (isStage) {
      stages.push({ purpose: "complete the interrupted stage", target: start, moves: [], fills });
    }
  }
  // A moved resource is down until the last stage, so its stage comes last.
  for (const next of [diskStages, linkStages, resyncStages, renameStages, resourceStages]) {
    const more = next(situation, stages.at(-1)?.target ?? start);
    // A resumed stage completes itself.
    if (more[0]?.target === start) stages.length = 0;
    stages.push(...more);
  }
  if (stages.at(-1)?.target.config.hash === target.config.hash) {
    return stages.with(-1, { ...stages.at(-1)!, target });
  }
  if (stages.length === 0) return [];
  return [...stages, { purpose: "apply the rest of the edit", target, moves: [] }];
}

/** The replacement disks of an interrupted stage that are not in sync yet. Later stages rely on them. */
function unfilledDisks(situation: Situation, stage: Target): Side[] {
  const { config, statuses, choices, beforeStages, running } = situation;
  // The way back from a failed change must not keep a service waiting.
  if (choices.provenance?.undoes !== undefined) return [];
  return config.volumes.flatMap((volume) => sidesOf(situation, volume)).filter((side) => {
    const [was, is] = [beforeStages?.config ?? running, stage.config].map((each) =>
      each?.volumes.find(({ name }) => name === side.volume)?.replicas
        .find(({ node }) => node === side.node)?.disk
    );
    const isBehind = stateOf(side) !== "served" || statuses.flatMap(({ volumes }) => volumes)
      .some(({ name, upToDate }) => name === side.volume && !upToDate.includes(side.node));
    return was !== undefined && was !== is && is === side.path && isBehind;
  });
}

/** A disk is replaced while its node is passive and the other replica is up to date. */
function diskStages(situation: Situation, from: Target): Stage[] {
  const fresh = situation.config.volumes.flatMap((volume) => {
    const { replicas = [] } = from.config.volumes.find(({ name }) => name === volume.name) ?? {};
    const group = groupOfVolume(from.config, volume.name)?.name;
    if (replicas.length < 2 || situation.activeGroups.every(({ name }) => name !== group)) {
      return [];
    }
    return sidesOf(situation, volume).filter((side) =>
      stateOf(side) !== "served" &&
      replicas.some((it) => it.node === side.node && it.disk !== side.path)
    ).map((side) => ({
      ...side,
      group: group!,
      to: replicas.find((it) => it.node !== side.node)!.node,
    }));
  });
  const owners = new Map(situation.activeGroups.map(({ name, owner }) => [name, owner]));
  const active = (sides: typeof fresh) =>
    sides.filter(({ group, node }) => owners.get(group) === node);
  if (active(fresh).length === 0) return [];
  const stages: Stage[] = [];
  const byNode = [...Map.groupBy(fresh, ({ node }) => node)]
    .sort(([, one], [, other]) => active(one).length - active(other).length);
  for (const [node, sides] of byNode) {
    const volumes = sides.map(({ volume }) => volume);
    const paths = volumes.flatMap((volume) =>
      ["disk", "meta_disk"].map((key) => ["volumes", volume, "replicas", node, key])
    );
    const edits = paths.map((path): Edit => [path, valueAt(situation.target.text, path)]);
    const target = edited(stages.at(-1)?.target ?? from, edits);
    if (target === undefined) return [];
    const moves = [
      ...new Map(active(sides).map(({ group, to }) => [group, { group, to }])).values(),
    ];
    for (const { group, to } of moves) owners.set(group, to);
    const purpose = `move ${listed(volumes)} on ${node} to ${
      listed(sides.map(({ path }) => path))
    }`;
    stages.push({ purpose, target, moves, fills: sides });
  }
  return stages;
}

/** Links at the same position are connected, so an added link comes first on every node. */
function linkStages({ target, status }: Situation, from: Target): Stage[] {
  if (!splitsCluster(from.config, target.config)) return [];
  // A node that is already cut off gains nothing from its old links.
  if (status!.nodes.some(({ state }) => state === "offline")) return [];
  const linksIn = ({ text }: Target, node: string) =>
    (valueAt(text, ["nodes", node, "links"]) ??
      valueAt(from.text, ["nodes", node, "links"])) as unknown[];
  const withFirst = (first: (node: NodeConfig) => unknown, rest: Target) =>
    edited(
      from,
      from.config.nodes.map((node) => [
        ["nodes", node.name, "links"],
        [first(node), ...linksIn(rest, node.name)],
      ]),
    );
  const stage = (purpose: string, target: Target): Stage => ({
    purpose,
    target,
    moves: [],
    addsLink: true,
  });
  const both = withFirst(({ name }) => linksIn(target, name)[0], from);
  if (both !== undefined) return [stage("add the new heartbeat link beside the old one", both)];
  // A node whose link stays the same cannot list it twice, so the nodes meet on another port.
  const port = sparePort(from.config, target.config);
  const spare = ({ links: [link] }: NodeConfig) =>
    "host" in link! && `udp://${formatEndpoint({ host: link.host, port })}`;
  const [before, after] = [withFirst(spare, from), withFirst(spare, target)];
  if (before === undefined || after === undefined) return [];
  return [
    stage(`add a temporary heartbeat link on UDP port ${port}`, before),
    stage("change the other heartbeat links", after),
  ];
}

function sparePort(...configs: Config[]): number {
  const ends = configs.flatMap(({ nodes, volumes }) => [
    ...nodes.flatMap(({ links }) => links),
    ...volumes.flatMap(({ replicas }) => replicas),
  ]);
  return 1 + Math.max(...ends.map((end) => "port" in end ? end.port : 0));
}

/**
 * A stop is recorded under the name of its group, and only an existing group can be stopped. The new
 * name of a stopped group therefore begins with a resource that does nothing.
 */
function renameStages({ config, status }: Situation, from: Target): Stage[] {
  const isIn = ({ groups }: Config, name: string) => groups.some((each) => each.name === name);
  const placeholder = (name: string) => ({
    resources: [{ kind: "process", name: `${name}-placeholder`, command: ["sleep", "365d"] }],
  });
  const isFree = (name: string) =>
    !isIn(from.config, name) ||
    isDeepStrictEqual(valueAt(from.text, ["groups", name]), placeholder(name));
  const renames = from.config.groups.filter(({ name }) =>
    !isIn(config, name) && status!.groups.some((it) => it.name === name && isStoppedByOperator(it))
  ).flatMap(({ name: old, resources }) =>
    config.groups.filter((heir) =>
      isFree(heir.name) &&
      heir.resources.some((it) => resources.map(identityOf).includes(identityOf(it)))
    ).map(({ name }) => ({ old, name }))
  );
  const [olds, stops] = [renames.map(({ old }) => old), renames.map(({ name }) => name)];
  const added = edited(from, stops.map((name) => [["groups", name], placeholder(name)]));
  const removed = added && edited(added, olds.map((name) => [["groups", name], undefined]));
  return renames.length === 0 || !removed ? [] : [
    {
      purpose: `create ${listed(stops)} without services, and stop it`,
      target: added,
      moves: [],
      stops,
    },
    { purpose: `remove the stopped group ${listed(olds)}`, target: removed, moves: [] },
  ];
}

/** A resource must have stopped in its old group before the new group may have it. */
function resourceStages({ config }: Situation, from: Target): Stage[] {
  const moved = movedResources(from.config, config);
  let target: Target | undefined = from;
  for (const { id, from: group } of moved) target &&= withoutResource(target, group, id);
  if (moved.length === 0 || target === undefined) return [];
  const ids = [...new Set(moved.map(({ id }) => id))];
  return [{ purpose: `stop ${listed(ids)} in the old group`, leavesGap: true, target, moves: [] }];
}

/** Only the parser knows which written entry has an id, so each entry is tried. */
function withoutResource(from: Target, group: string, id: string): Target | undefined {
  const lacks = ({ config }: Target) =>
    !config.groups.find(({ name }) => name === group)?.resources.some((each) => each.id === id);
  if (lacks(from)) return from;
  const table = ["groups", writtenName(group)];
  const written = valueAt(from.text, [...table, "resources"]) as unknown[];
  if (written.length === 1) return edited(from, [[table, undefined]]);
  return written.map((_, index) =>
    edited(from, [[[...table, "resources"], written.toSpliced(index, 1)]])
  )
    .find((each) => each && lacks(each));
}
