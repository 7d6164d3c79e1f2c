/** What the dashboard shows, combined from the status document and the reports of all nodes. */
import { reportedHealth } from "../../health/health.ts";
import { untoldGroups } from "../../health/quorum_problems.ts";
import { Survey } from "../../health/survey.ts";
import type { MergedLog } from "../../timeline/types.ts";
import type { GroupStatus, NodeStatus, StatusDocument, VolumeStatus } from "../../types.ts";
import type { NodeReport, ReplicaReport } from "../node_report.ts";
import type { Series } from "./history.ts";

const FAULTS = [
  "offline",
  "failed",
  "unclean",
  "frozen",
  "suspended",
  "unresponsive",
  "not serving",
];

/** Everything from which the page is built. */
export interface Dashboard {
  readonly document: StatusDocument;
  /** The reports of the answering node and of every node from which one has arrived recently. */
  readonly reports: ReadonlyMap<string, NodeReport>;
  readonly log: Pick<MergedLog, "node" | "events" | "sources">;
  readonly series: Series;
  /** The port on which the other nodes serve the page, or null if they are unreachable from afar. */
  readonly port: number | null;
  /** The wall-clock time, in milliseconds. */
  readonly now: number;
}

/** Selects a colour. The text beside it always carries the same information. */
export type Tone = "good" | "warning" | "error" | "plain";

/** The state of a volume's replication. */
export interface Replication {
  readonly volume: VolumeStatus;
  readonly group: string | undefined;
  /** The node that has the Primary replica, if one is known. */
  readonly primary: string | null;
  /** The nodes that have a replica. */
  readonly nodes: readonly string[];
  readonly state: string;
  readonly tone: Tone;
  /** Whether data can flow between the replicas. */
  readonly connected: boolean;
  /** The running resync or verification. */
  readonly walk: (NonNullable<ReplicaReport["walk"]> & { readonly what: string }) | null;
}

/** The replica of a volume on a node, as that node reports it. */
export function replicaOn(
  { reports }: Dashboard,
  node: string,
  volume: string,
): ReplicaReport | undefined {
  return reports.get(node)?.volumes.find(({ name }) => name === volume);
}

/** Describes the replication of a volume. It gives the same result on a node without a replica. */
export function replicationOf(dashboard: Dashboard, volume: VolumeStatus): Replication {
  const { document } = dashboard;
  const holders = [
    ...volume.peers.map(({ node }) => node),
    volume.role !== "Unknown" && document.node,
  ];
  const nodes = document.nodes.map(({ name }) => name).filter((name) => holders.includes(name));
  const replica = (node: string | null) => replicaOn(dashboard, node ?? "", volume.name);
  const group = document.groups.find(({ resources }) =>
    resources.some(({ id }) => id === `volume:${volume.name}`)
  );
  // A node's report may be missing, but the active node of the group has the Primary.
  const owner = group?.state === "running" && !replica(group.owner) ? group.owner : null;
  const primary = nodes.find((node) => replica(node)?.role === "Primary") ?? owner;
  const best = replica(primary) ?? nodes.map(replica).find(Boolean);
  const others = nodes.filter((node) => node !== primary).join(", ");
  const isWhole = nodes.every((node) => volume.upToDate.includes(node));
  // A replica notices a dead peer later than the heartbeats do.
  const connected = nodes.every((node) => isOnline(document, node)) &&
    (best === undefined ? isWhole : !["StandAlone", "Connecting"].includes(best.connection));
  const isResync = connected && best?.connection.startsWith("Sync") === true;
  const what = `${isResync ? "resync to" : "verify with"} ${others}`;
  const described = (state: string, tone: Tone) => {
    const walk = !connected || best?.walk === undefined ? null : { ...best.walk, what };
    return { volume, group: group?.name, primary, nodes, state, tone, connected, walk };
  };
  if (volume.split !== undefined) return described("split brain", "error");
  if (best?.frozen && primary !== null) return described("I/O frozen", "error");
  if (nodes.length < 2) return described("not replicated", "plain");
  if (isResync) return described("resync", "warning");
  if (!connected) {
    return described("not connected", primary === null && isWhole ? "plain" : "error");
  }
  const inSync = isWhole && (best?.outOfSyncBytes ?? 0) === 0;
  return inSync ? described("in sync", "good") : described("out of sync", "warning");
}

/** The state of each of a group's resources on a node, or null if that is unknown. */
export function resourcesOn(
  { document, reports }: Dashboard,
  node: NodeStatus,
  group: GroupStatus,
): readonly string[] | null {
  // States are matched to resources by position, which requires the same configuration.
  if (node.name !== document.node && node.sameConfig === false) return null;
  const states = reports.get(node.name)?.groups.find(({ name }) => name === group.name)?.states;
  return states?.length === group.resources.length ? states : null;
}

/** The state of a group according to the diagnosis, which knows more than the group's record. */
export function groupStates({ document }: Dashboard): Map<string, string> {
  const survey = new Survey(document);
  const { problems } = reportedHealth(document);
  const untold = untoldGroups(survey);
  const stopped = new Set(problems.flatMap(({ stops = [] }) => stops));
  const stateOf = (group: GroupStatus) => {
    const { name, state, owner } = group;
    if (untold.includes(name) && owner !== document.node) return "unknown";
    if (state !== "running") return state;
    if (!survey.isActive(group)) return "frozen";
    return stopped.has(name) || !survey.isServing(group) ? "not serving" : state;
  };
  return new Map(document.groups.map((group) => [group.name, stateOf(group)]));
}

/** The state of a node. A silence that no other node confirms is only an observation. */
export function nodeState(survey: Survey, node: NodeStatus): string {
  if (node.state !== "offline" || node.stopping) return node.state;
  const isAlone = survey.online.length === 1;
  const isHeard = survey.online.some((other) => survey.isHeardBy(node, other));
  return isAlone || isHeard ? "not heard" : node.state;
}

/** The colour for the state of a node, a group or a resource. */
export function toneOf(state: string): Tone {
  if (["online", "running", "attached"].includes(state)) return "good";
  if (FAULTS.includes(state)) return "error";
  return state === "stopped" ? "plain" : "warning";
}

function isOnline({ nodes }: StatusDocument, node: string): boolean {
  return nodes.some(({ name, state }) => name === node && state !== "offline");
}
