/** Answers the questions about a status document that several kinds of problems have in common. */
import type { Finding } from "../../protocol/config_hints.ts";
import type { WRONG_DISK } from "./findings.ts";
import type { GroupStatus, NodeStatus, StatusDocument, VolumeStatus } from "../types.ts";
import type { Code } from "../../explanations/problem_codes.ts";
import { isPrimaryGroup, primaryGroupName } from "../../config/constraints/shared.ts";
import { findingsOf, MAX_SENT } from "./findings.ts";
import { describeFaults, disconnections } from "../../protocol/client_network.ts";
import type { REHEARSED } from "./rehearsal_findings.ts";

/** A finding together with the node that reports it. */
export interface Report extends Finding {
  readonly node: string;
}

/** A status document with the findings of all reachable nodes. */
export class Survey {
  readonly document: StatusDocument;
  /** The nodes that are not offline, including the reporting node. */
  readonly online: readonly NodeStatus[];
  readonly offline: readonly NodeStatus[];
  readonly #reports: readonly Report[];
  /** The receiver, sender and link of all heartbeats that do not arrive. */
  readonly #missed: ReadonlySet<string>;
  readonly #instances: ReadonlyMap<string | undefined, readonly GroupStatus[]>;

  constructor(document: StatusDocument) {
    this.document = document;
    this.#instances = Map.groupBy(document.groups, ({ instanceOf }) => instanceOf);
    const isOnline = ({ name, state }: NodeStatus) => state !== "offline" || name === document.node;
    this.online = document.nodes.filter(isOnline);
    this.offline = document.nodes.filter((node) => !isOnline(node));
    this.#reports = this.online.flatMap(({ name: node, findings = [] }) =>
      (node === document.node ? findingsOf(document) : findings).map((each) => ({ ...each, node }))
    );
    this.#missed = new Set(
      this.reports("link-down").flatMap(({ node, name, values = [] }) =>
        values.map((sender) => `${node} ${sender} ${name}`)
      ),
    );
  }

  /** Returns the findings with this code, or only those about the group or volume `name`. */
  reports(code: Code | typeof WRONG_DISK | typeof REHEARSED, name?: string): Report[] {
    return this.#reports.filter((each) => each.code === code && each.name === (name ?? each.name));
  }

  /** Whether the node is reachable. */
  isOnline(node: string): boolean {
    return this.online.some(({ name }) => name === node);
  }

  /** Whether the node is reachable and is neither late nor shutting down. */
  isSteady(node: string): boolean {
    return this.online.some(({ name, state, stopping }) =>
      name === node && state !== "late" && !stopping
    );
  }

  /** Whether either node reports that it does not receive the other's heartbeats over a link. */
  isLinkDown(index: number, one: string, other: string): boolean {
    const isDown = (at: number) => this.#misses(one, other, at) || this.#misses(other, one, at);
    if (!isDown(index)) return false;
    const ends = this.online.filter(({ name }) => name === one || name === other);
    if (ends.length < 2 || ends.some(({ stopping }) => stopping)) return false;
    // A late node that has lost all its links is about to be reported as unreachable.
    const shared = Math.min(...ends.map(({ links }) => links.length));
    const isDying = ends.some(({ state }) => state === "late") &&
      Array.from({ length: shared }, (_, at) => at).every(isDown);
    return !isDying;
  }

  #misses(receiver: string, sender: string, link: number): boolean {
    return this.#missed.size > 0 && this.#missed.has(`${receiver} ${sender} ${link}`);
  }

  /** Whether another node reports that it still receives the heartbeats of an offline node. */
  isHeardBy(offline: NodeStatus, { name, findings, links }: NodeStatus): boolean {
    return findings !== undefined && findings.length < MAX_SENT &&
      offline.links.slice(0, links.length).some((_, at) => !this.#misses(name, offline.name, at));
  }

  /** Returns the volumes of a group. */
  volumesOf({ resources }: GroupStatus): VolumeStatus[] {
    return this.document.volumes.filter(({ name }) =>
      resources.some(({ id }) => id === `volume:${name}`)
    );
  }

  /** Returns the group that contains a volume. */
  groupOf({ name }: VolumeStatus): GroupStatus | undefined {
    return this.document.groups.find(({ resources }) =>
      resources.some(({ id }) => id === `volume:${name}`)
    );
  }

  /** Returns the nodes that have a replica of a volume, in the order of the configuration. */
  replicasOf(volume: VolumeStatus): string[] {
    const names = replicaNodes(volume, this.document.node);
    return this.document.nodes.map(({ name }) => name).filter((name) => names.includes(name));
  }

  /** Whether a node is online, and its replica works and has every acknowledged write. */
  isInSync({ name, upToDate }: VolumeStatus, node: string): boolean {
    return this.isOnline(node) && upToDate.includes(node) &&
      !this.reports("disk-failed", name).some((each) => each.node === node);
  }

  /**
   * Describes which node has the newest data, for each volume of these groups with an offline
   * replica.
   */
  newestData(groups: readonly string[]): string[] {
    const waiting = this.document.groups.filter(({ name }) => groups.includes(name));
    return waiting.flatMap((group) => this.volumesOf(group)).flatMap((volume) => {
      const replicas = this.replicasOf(volume);
      const offline = replicas.filter((node) => !this.isOnline(node));
      // The replica of a node that was never heard is listed by its id.
      const members = volume.lastUpToDate ??
        volume.upToDate.map((each) =>
          replicas.includes(each) || offline.length > 1 ? each : offline[0]!
        );
      if (offline.length === 0 || members.length === 0) return [];
      const data = `the newest data of volume ${volume.name}`;
      const [only] = members;
      if (members.length === 1) {
        return replicas.includes(only!) ? [`Only ${only} is known to have ${data}`] : [];
      }
      return this.document.quorum.have ? [] : [
        `${replicas.join(" and ")} both had ${data} when ${this.document.node} last had quorum, ` +
        `but ${offline.join(" or ")} may have continued alone`,
      ];
    });
  }

  /** Whether a group is serving its clients, which requires all of its resources. */
  isServing(group: GroupStatus): boolean {
    return this.isActive(group) && this.interruption(group) === undefined;
  }

  /** Returns the report of the active node that some resources of a group are not running. */
  interruption({ name, owner }: GroupStatus): Report | undefined {
    return [
      ...this.reports("group-interrupted", name),
      ...this.reports("group-in-transition", name),
      ...this.reports("address-misdirected", name),
    ]
      .find(({ node }) => node === owner);
  }

  /**
   * Whether a group is running and is not frozen on its active node. Other nodes' reports are
   * ignored.
   */
  isActive({ name, state, owner }: GroupStatus): boolean {
    return state === "running" &&
      !this.reports("group-frozen", name).some(({ node }) => node === owner);
  }

  /** For an instance, returns the instances of its group that are serving. */
  servingInstances({ instanceOf }: GroupStatus): GroupStatus[] {
    if (instanceOf === undefined) return [];
    return this.#instances.get(instanceOf)!.filter((each) => this.isServing(each));
  }

  /**
   * Whether the reporting node is about to learn the state of a group. It has a quorum but has not
   * read the record, or its agent has just started and has no quorum yet.
   */
  isUnread({ state, why }: GroupStatus): boolean {
    const { quorum: { have, problem }, starting = false } = this.document;
    return state === "unknown" &&
      (have ? why?.rule === "unread" && problem === undefined : starting);
  }

  /** The names of the groups that should be serving but are not. */
  get stopped(): string[] {
    return this.document.groups
      .filter((group) => !this.isServing(group) && !isStoppedByOperator(group))
      .filter((group) => !this.isUnread(group))
      .filter((group) => this.servingInstances(group).length === 0)
      .map(({ name }) => name);
  }
}

/** Whether a group has finished stopping after `bascule stop`. */
export function isStoppedByOperator({ state, why }: GroupStatus): boolean {
  return state === "stopped" && why?.rule === "operator-stop";
}

/** Returns the nodes that have a replica of a volume, given the status as `node` reports it. */
export function replicaNodes({ role, peers }: VolumeStatus, node: string): string[] {
  const others = peers.map((peer) => peer.node);
  // A node without an open replica lists all replicas as peers.
  return role === "Unknown" || others.includes(node) ? others : [node, ...others];
}

/** Returns `upToDate` for messages. The document lists a replica that no node has open by its id. */
export function upToDateNames(volume: VolumeStatus, { node, nodes }: StatusDocument): string[] {
  const { upToDate } = volume;
  const others = replicaNodes(volume, node).filter((each) => !upToDate.includes(each));
  const unknown = `an unavailable replica of ${others.join(" or ") || "a former node"}`;
  const names = upToDate.map((each) => nodes.some(({ name }) => name === each) ? each : unknown);
  return [...new Set(names)];
}

/** Whether a node is the active node of a group. Instances do not count, because they never move. */
export function isActiveNode(groups: readonly GroupStatus[], node: string): boolean {
  return groups.some(({ owner, instanceOf }) => owner === node && instanceOf === undefined);
}

/** Returns the groups that have the Primaries of the shared volumes that a group attaches. */
export function primaryGroups({ groups }: StatusDocument, group: GroupStatus): GroupStatus[] {
  return primaryNames(group).flatMap((wanted) => groups.find(({ name }) => name === wanted) ?? []);
}

/** For the group of a shared volume's Primary, returns the groups that attach that volume. */
export function attachingGroups(
  { groups }: StatusDocument,
  { name }: Pick<GroupStatus, "name">,
): GroupStatus[] {
  return isPrimaryGroup(name) ? groups.filter((group) => primaryNames(group).includes(name)) : [];
}

function primaryNames({ resources }: GroupStatus): string[] {
  const prefix = "attachment:";
  return resources.filter(({ id }) => id.startsWith(prefix))
    .map(({ id }) => primaryGroupName(id.slice(prefix.length)));
}

/** Why clients cannot reach a group on a node, as the end of a sentence about the node, or null. */
export function whyDisconnected(
  nodes: readonly NodeStatus[],
  node: string,
  group: string,
): string | null {
  const faults = nodes.find(({ name }) => name === node)?.interfaceFaults;
  return faults && describeFaults(disconnections(faults, [group])) || null;
}

/**
 * Whether nothing answers a node on the client network of a group: neither a ping target nor another
 * node. Two nodes have no other way to tell which of them is cut off.
 */
export function reachesNothing({ online }: Survey, node: string, group: GroupStatus): boolean {
  const pings = group.candidates?.find((each) => each.node === node);
  if (pings?.reaches !== 0 || pings.of === 0) return false;
  if (online.length === 1) return group.resources.some(({ kind }) => kind === "ip");
  const faults = online.find(({ name }) => name === node)?.interfaceFaults ?? [];
  return faults.some(({ groups }) => groups.includes(group.name));
}
