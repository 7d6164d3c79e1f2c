/**
 * Builds the status document from the cluster core's view, the volumes' reports and the states of
 * the resources.
 *
 * @module
 */
import { systemGcm } from "../os/crypto/aes_gcm.ts";
import { missesHangs } from "../config/constraints/hang_checks.ts";
import meta from "../../deno.json" with { type: "json" };
import {
  type ClusterView,
  type GroupView,
  hasJustStarted,
  knownGroup,
  missedPush,
  powerOf,
  type ReadonlyState,
  searchingNodes,
  unsearchedGroups,
  view,
} from "../cluster/queries.ts";
import { currentFindings } from "./health/current_findings.ts";
import { formatDifferences } from "../config/changes/change_text.ts";
import type { GroupRecord } from "../protocol/messages.ts";
import type { Config, VolumeConfig } from "../config/types.ts";
import type { LatencyStatus } from "../status/io_status.ts";
import type {
  GroupStatus,
  NodeStatus,
  PeerStatus,
  StatusDocument,
  VolumeStatus,
} from "../status/types.ts";
import type { ConnectionState, VolumeReport } from "../volume/types.ts";
import { type FileState, UNCHANGED } from "./config_file.ts";
import type { WorkerReady } from "../dataplane/control/messages.ts";
import {
  IO_PHASES,
  type IoPhase,
  type IoSnapshot,
  quantile,
} from "../dataplane/memory/io_stats.ts";
import type { Groups } from "./groups/groups.ts";
import type { Links } from "./links/links.ts";
import type { Volumes } from "./volumes/volumes.ts";
import { splitResults } from "../config/constraints/check_results.ts";
import { isInstance, writtenName } from "../config/constraints/instances.ts";
import { lowBatteries } from "../protocol/power_supply.ts";

/** The connection states, from worst to best. */
const CONNECTIONS: readonly ConnectionState[] = [
  "StandAlone",
  "Connecting",
  "SyncTarget",
  "SyncSource",
  "VerifyTarget",
  "VerifySource",
  "Connected",
];

/** Builds the status document that the API serves. `now` is the time on the core's clock. */
export function statusDocument(
  config: Config,
  state: ReadonlyState,
  now: number,
  volumes:
    & Pick<Volumes, "report" | "failure">
    & Partial<Pick<Volumes, "stats" | "engine" | "device" | "snapshots" | "attachments">>,
  groups: GroupFacts,
  own: Pick<Links, "bound" | "isNarrow">,
  file: FileState = UNCHANGED,
): StatusDocument {
  const seen = view(state, now);
  return {
    cluster: config.cluster.name,
    node: seen.node,
    version: meta.version,
    incarnation: seen.incarnation,
    ...(hasJustStarted(state) && { starting: true }),
    paths: { config: config.file, key: config.cluster.keyFile },
    quorum: seen.quorum,
    nodes: nodeStatuses(config, state, seen, own),
    groups: seen.groups.map((group) => ({
      ...groupStatus(group, config, groups, seen.node),
      ...surroundings(state, group.name),
    })),
    volumes: config.volumes.map((volume) => {
      const { name } = volume;
      const { path: device, reconnections } = volumes.device?.(name) ?? {};
      const report = volumes.report(name);
      const status = volumeStatus(volume, config, seen, report, volumes.failure(name));
      const attachments = volume.shared && volumes.attachments?.status(name) || [];
      return {
        ...status,
        ...cipherStatus([...status.peers, ...attachments]),
        ...engineStatus(volumes.engine?.(name) ?? null),
        ...(device && { device }),
        ...(reconnections && { reconnections }),
        ...(volume.shared && {
          shared: {
            primary: recordOf(name, config, seen)?.owner?.node ?? null,
            ...(report?.blocked && { blocked: true }),
            attachments,
          },
        }),
        ...volumes.snapshots?.copiesOf(name),
        ...storedMembers(state, volume),
        ...ioStatus(volumes.stats?.(name) ?? null),
      };
    }),
    ...volumes.snapshots?.rehearsals.status,
    frames: seen.frames,
    maintenance: seen.maintenance,
    ...(seen.maintenance && { unsearched: [...unsearchedGroups(state).keys()] }),
    protocol: { inForce: seen.protocol.inForce, ...seen.protocol.speaks },
    config: {
      running: seen.config.running,
      pushed: seen.config.pushed,
      file: file.found?.hash ?? null,
      problem: file.problem,
      ...formatDifferences(file.differences),
      ...(missedPush(state) !== null && { missed: true }),
      leaving: seen.config.leaving,
      waitsFor: seen.config.waitsFor,
      voters: seen.config.voters,
    },
  };
}

function nodeStatuses(
  config: Config,
  core: ReadonlyState,
  seen: ClusterView,
  own: Pick<Links, "bound" | "isNarrow">,
): NodeStatus[] {
  return seen.nodes.map(({ name, state, role, links, ...node }) => ({
    name,
    state,
    role: role === "witness" ? "witness" : "data",
    voter: node.voter,
    heardAgo: node.heardAgo,
    silence: node.silence,
    sameConfig: node.sameConfig,
    config: node.configHash,
    ...splitResults(node.reach),
    speaks: node.speaks,
    unfit: node.unfit,
    voteTime: node.voteTime,
    ...announced(core, name),
    ...(state !== "offline" && isOpening(core, name, node.replicas) && { opening: true }),
    links: links.map(({ index, up }) => ({
      address: config.nodes.find((node) => node.name === name)?.links[index]?.address ?? "",
      up: name === seen.node ? own.bound(index) : up,
      ...(own.isNarrow(name, index) && { narrow: true }),
    })),
  }));
}

/** The limit of `initdead` keeps a disk that hangs from looking like a start forever. */
function isOpening(state: ReadonlyState, node: string, reported: object): boolean {
  const since = state.membership.peers.get(node)?.aliveSince ?? state.startedAt;
  return state.now - since < state.timing.initdead &&
    state.config.volumes.some(({ name, replicas }) =>
      !Object.hasOwn(reported, name) && replicas.some((replica) => replica.node === node)
    );
}

/** What a node reported about itself in its last heartbeat. */
function announced(
  state: ReadonlyState,
  node: string,
): Partial<NodeStatus> {
  const heartbeat = state.membership.peers.get(node)?.heartbeat;
  const phase = node === state.self.node ? state.phase : heartbeat?.phase;
  const power = powerOf(state, node);
  const low = power && state.config.power ? lowBatteries(power, state.config.power) : {};
  const interfaceFaults = state.network.faults.get(node) ?? [];
  return {
    ...(power && { power: { ...power, ...(Object.keys(low).length > 0 && { low }) } }),
    ...(interfaceFaults.length > 0 && { interfaceFaults }),
    ...(phase === "stopping" && { stopping: true }),
    ...(heartbeat?.findings && { findings: currentFindings(state, node) }),
    ...(heartbeat?.memory && { memory: heartbeat.memory }),
    ...(heartbeat?.version && { version: heartbeat.version }),
    ...(heartbeat?.confined && { confined: true }),
  };
}

/** The local voter's copy of the in-sync set is the only hint that a node without quorum has. */
function storedMembers(
  state: ReadonlyState,
  { name, replicas }: VolumeConfig,
): Pick<VolumeStatus, "lastUpToDate"> {
  const group = [...state.groups.values()].find(({ volumes }) =>
    volumes.some((each) => each.name === name)
  );
  if (group === undefined || knownGroup(state, group) !== null) return {};
  const stored = state.acceptor.accepted.get(group.register)?.proposal.value;
  const ids = stored && "volumes" in stored ? stored.volumes[name]?.upToDate ?? [] : [];
  const idOf = (node: string) =>
    (node === state.self.node
      ? state.replicas.get(name)
      : state.membership.peers.get(node)?.heartbeat?.replicas[name])?.replicaId;
  const nodes = replicas.map(({ node }) => node);
  // The members that no reachable node has must be those of the unreachable nodes.
  const unheard = nodes.filter((node) => !idOf(node));
  const missing = ids.filter((id) => !nodes.some((node) => idOf(node) === id));
  if (ids.length === 0 || missing.length > 0 && missing.length !== unheard.length) return {};
  return {
    lastUpToDate: nodes.filter((node) =>
      idOf(node) ? ids.includes(idOf(node)!) : missing.length > 0
    ),
  };
}

function surroundings(
  state: ReadonlyState,
  name: string,
): Pick<GroupStatus, "searching" | "ties" | "requiresFence" | "checks" | "instanceOf"> {
  const group = state.groups.get(name)!;
  const searching = searchingNodes(state, group);
  const { placed, partners, rivals } = group.constraints;
  return {
    ...(group.config.requiresFence && { requiresFence: true }),
    ...(group.config.checks && { checks: group.config.checks }),
    ...(isInstance(name) && { instanceOf: writtenName(name) }),
    ...(searching.length > 0 && { searching }),
    ...(placed.length > 1 && { ties: { placed, partners, rivals } }),
  };
}

type GroupFacts =
  & Pick<Groups, "resources">
  & Partial<Pick<Groups, "strays" | "strayWarnings" | "isUnmonitored">>;

function groupStatus(
  group: GroupView,
  config: Config,
  groups: GroupFacts,
  node: string,
): GroupStatus {
  const { name, owner, state, epoch, movedTo, failed, failures, candidates } = group;
  const { action, to, why, promotion } = group.why;
  const here = groups.resources(name);
  const strays = groups.strays?.(name) ?? [];
  const settings = config.groups.find((each) => each.name === name);
  const { resources: configured = [], ping = [] } = settings ?? {};
  return {
    name,
    owner,
    state,
    epoch,
    resources: here ?? configured.map(({ id, kind }) => ({ id, kind, state: "stopped" as const })),
    movedTo,
    reason: owner === node && groups.isUnmonitored?.(name)
      ? `The restarted agent on ${node} could not adopt ${name}. Its services may still be ` +
        "running unmonitored, without virtual IP addresses or volumes. To restart the group, run " +
        '"bascule maintenance off"'
      : why.text,
    failed,
    failures,
    ...(strays.length > 0 && { strays }),
    ...groups.strayWarnings?.(name),
    ...(group.oldFile.length > 0 && { oldFile: group.oldFile }),
    ...(Object.keys(group.unready).length > 0 && unreadyStatus(group)),
    ...(promotion && { promotion }),
    ...(settings && missesHangs(settings) && { missesHangs: true }),
    why: { action, ...(to !== undefined && { to }), ...why },
    candidates: candidates.map((candidate) => ({ ...candidate, of: ping.length })),
  };
}

/** The released values of `unreadyCauses` do not include `diagnosed`. */
function unreadyStatus(
  { unready, unreadyCauses }: GroupView,
): Pick<GroupStatus, "unready" | "unreadyCauses" | "unreadyPublic"> {
  const diagnosed = Object.keys(unready).filter((node) => unreadyCauses[node] === "diagnosed");
  const unknown = Object.fromEntries(diagnosed.map((node) => [node, "unknown" as const]));
  return {
    unready,
    unreadyCauses: { ...unreadyCauses, ...unknown },
    ...(diagnosed.length > 0 && { unreadyPublic: diagnosed }),
  };
}

function cipherStatus(
  links: readonly Pick<PeerStatus, "protection">[],
): Pick<VolumeStatus, "slowEncryption"> {
  const usesCipher = links.some(({ protection }) => protection && protection !== "plain");
  return usesCipher && systemGcm() === null ? { slowEncryption: true } : {};
}

function volumeStatus(
  volume: VolumeConfig,
  config: Config,
  seen: ClusterView,
  report: VolumeReport | null,
  failure: string | null,
): VolumeStatus {
  const record = recordOf(volume.name, config, seen);
  const nodeOf = new Map<string, string>();
  for (const { name, replicas } of seen.nodes) {
    const id = replicas[volume.name]?.replicaId;
    if (id) nodeOf.set(id, name);
  }
  const entry = record?.volumes[volume.name];
  const problem = failure ?? report?.failure;
  const common = {
    name: volume.name,
    ...changedDisks(volume.name, seen),
    size: report?.size || volume.size,
    ...(report?.growth !== undefined && { growth: report.growth }),
    upToDate: (entry?.upToDate ?? []).map((id) => nodeOf.get(id) ?? id),
    generation: entry?.generation ?? report?.generation ?? "",
    ...(problem !== undefined &&
      { failure: problem, failureCause: report?.failureCause ?? "unknown" }),
    ...(report?.failureCause === "wrong-disk" && { wrongDisk: true }),
  };
  if (report === null) {
    const diskOf = (node: string) => {
      const { state, replicas } = seen.nodes.find(({ name }) => name === node) ?? {};
      // The last report of an offline node may say UpToDate, although it has missed writes since.
      return state === "offline" ? "Unknown" : replicas?.[volume.name]?.disk ?? "Diskless";
    };
    return {
      ...common,
      role: "Unknown",
      disk: "Diskless",
      connection: "StandAlone",
      peers: volume.replicas.map(({ node }) => ({
        node,
        disk: diskOf(node),
        outOfSyncBytes: 0,
      })),
    };
  }
  const ranks = report.peers.map((peer) => CONNECTIONS.indexOf(peer.connection));
  return {
    ...common,
    role: report.role,
    disk: report.disk,
    // If the data plane has failed, there is no connection to any peer.
    connection: failure === null
      ? CONNECTIONS[Math.min(...ranks, CONNECTIONS.length - 1)] ?? "StandAlone"
      : "StandAlone",
    peers: report.peers,
    ...(failure === null && report.slow),
    frozen: report.frozen,
    ...(report.full && { full: true }),
    ...(report.unresponsive && { unresponsive: true }),
    memory: report.memory,
    ...(report.standAlone !== undefined && { standAlone: report.standAlone }),
    ...(report.split !== undefined && { split: report.split }),
    ...(report.discard !== undefined && { discard: report.discard }),
    ...(report.verified !== undefined && { verified: report.verified }),
    ...(report.integrity !== undefined && { integrity: report.integrity }),
    ...(report.differs && { differs: true }),
    ...(report.store !== undefined && { store: report.store }),
  };
}

function changedDisks(volume: string, { nodes }: ClusterView): Pick<VolumeStatus, "changed"> {
  const found = nodes.flatMap(({ name, replicas }) => {
    const reason = replicas[volume]?.changed;
    return reason === undefined ? [] : [[name, reason]];
  });
  return found.length === 0 ? {} : { changed: Object.fromEntries(found) };
}

function engineStatus(ready: WorkerReady | null): Pick<VolumeStatus, "engine"> {
  if (ready === null) return {};
  return { engine: { name: ready.engine, why: ready.reason } };
}

function ioStatus(stats: IoSnapshot | null): Pick<VolumeStatus, "clients" | "io"> {
  if (stats === null) return {};
  const { clients, requests } = stats;
  if (!SUMMARIES.has(requests)) SUMMARIES.set(requests, summaryOf(requests));
  return { clients, io: SUMMARIES.get(requests)! };
}

/** The counters of an idle volume stay the same object. */
const SUMMARIES = new WeakMap<IoSnapshot["requests"], ReturnType<typeof summaryOf>>();

function summaryOf(requests: IoSnapshot["requests"]): NonNullable<VolumeStatus["io"]> {
  const io = Object.entries(requests).map(([kind, { microseconds, sums, ...counts }]) => {
    const latency = (phase: IoPhase): LatencyStatus => {
      const histogram = microseconds[phase];
      return {
        count: histogram.reduce((sum, count) => sum + count, 0),
        p50: quantile(histogram, 0.5),
        p99: quantile(histogram, 0.99),
        sum: sums[phase],
        histogram,
      };
    };
    return [kind, {
      ...counts,
      latency: Object.fromEntries(IO_PHASES.map((phase) => [phase, latency(phase)])),
    }];
  });
  return Object.fromEntries(io);
}

function recordOf(volume: string, config: Config, seen: ClusterView): GroupRecord | null {
  const group = config.groups.find(({ resources }) =>
    resources.some((each) => each.kind === "volume" && each.volume === volume)
  );
  return group === undefined ? null : seen.records.groups[group.name] ?? null;
}
