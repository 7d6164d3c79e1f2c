/**
 * Applies the rules of quorum, replication and placement to a status document, to find the groups that
 * would be serving after a failure or a command. This is the only forecast. `health` and every command
 * ask it, so that no command carries out a move that another would refuse.
 */
import { place } from "../../config/constraints/placement.ts";
import type { SingleFailure } from "../health_types.ts";
import type { CandidateStatus, GroupStatus, NodeStatus } from "../types.ts";
import { missingRole, whyUnpromotable } from "./check_problems.ts";
import { breakingDifference } from "./comparison_problems.ts";
import { memoryLack } from "./guest_memory.ts";
import { type Excuse, excusing, type ObjectionCode } from "./objections.ts";
import { unusablePaths } from "./path_problems.ts";
import { primaryGroups, reachesNothing, type Survey, whyDisconnected } from "./survey.ts";

/** The objections that make an active node give up its group, even if no other node can take it. */
const LEAVES = ["standby", "check-failed"];

/** The cluster after one more failure, or after the planned work that the document shows. */
export class Aftermath {
  readonly #survey: Survey;
  readonly #failure: Partial<SingleFailure>;
  readonly #isSettled: boolean;
  readonly #excuses: Excuse;
  readonly #alive: readonly NodeStatus[];
  readonly #quorums = new Map<string, boolean>();
  readonly #places = new Map<GroupStatus, string | undefined>();

  private constructor(
    survey: Survey,
    failure: Partial<SingleFailure>,
    isSettled: boolean,
    excuses: Excuse,
  ) {
    this.#excuses = excuses;
    this.#survey = survey;
    this.#failure = failure;
    this.#isSettled = isSettled;
    this.#alive = survey.online.filter(({ name }) =>
      (failure.kind !== "node" || name !== failure.node) && !this.#hasLeft(name)
    );
  }

  /** The cluster if one part failed now. */
  static ofFailure(survey: Survey, failure: SingleFailure, excuses = excusing()): Aftermath {
    return new Aftermath(survey, failure, false, excuses);
  }

  /** The cluster when its shutdowns, switchovers and starts have ended, and a part may have failed. */
  static settled(survey: Survey, excuses = excusing(), failure?: SingleFailure): Aftermath {
    return new Aftermath(survey, failure ?? {}, true, excuses);
  }

  /** Whether the group would be serving again without an administrator. */
  serves(group: GroupStatus): boolean {
    if (this.#lostVolume(group) !== undefined) return false;
    if (group.instanceOf !== undefined) {
      return this.#survey.servingInstances(group).some((each) => this.#stays(each));
    }
    return this.nodeOf(group) !== undefined && this.#lackOfMemory(group) === undefined;
  }

  /** The node that the group or instance would be placed on. */
  nodeOf(group: GroupStatus): string | undefined {
    if (!this.#places.has(group)) this.#places.set(group, this.#place(group));
    return this.#places.get(group);
  }

  #place(group: GroupStatus): string | undefined {
    if (group.ties === undefined) {
      return this.#stays(group) ? group.owner! : this.takers(group)[0] ?? this.#resorts(group)[0];
    }
    // Leave a group that continues without quorum out of the placement, as the other nodes would.
    const isApart = (each: GroupStatus) => this.#stays(each) && !this.#hasQuorum(each.owner!);
    if (isApart(group)) return group.owner!;
    const claims = group.ties.placed.flatMap((name) => {
      const each = this.#survey.document.groups.find((other) => other.name === name);
      if (each?.ties === undefined || each.why?.rule === "operator-stop" || isApart(each)) {
        return [];
      }
      const at = this.#stays(each) ? each.owner! : undefined;
      const nodes = [...(at === undefined ? [] : [at]), ...this.takers(each)];
      return [{ name, partners: each.ties.partners, rivals: each.ties.rivals, nodes, at }];
    });
    const places = place(claims);
    const { partners, rivals } = group.ties;
    // No group moves for a retry.
    return places.get(group.name) ??
      this.#resorts(group).find((node) =>
        rivals.every((name) => places.get(name) !== node) &&
        partners.every((name) => (places.get(name) ?? node) === node)
      );
  }

  /** The banned nodes that would take the group after the failure. Planned work relies on none of them. */
  #resorts(group: GroupStatus): string[] {
    const { maintenance, quorum: { mode } } = this.#survey.document;
    // A banned survivor cannot know that the active node has failed.
    if (this.#isSettled || maintenance || mode === "survivor" && !this.#node(group.owner ?? "")) {
      return [];
    }
    return this.#successors(group).filter(({ objection: _ban, ...candidate }) =>
      candidate.lastResort && this.#objection(group, { ...candidate, against: null }) === null
    ).map(({ node }) => node);
  }

  /** Explains why no other node would take over a group. */
  reason(group: GroupStatus): string {
    const lost = this.#lostVolume(group);
    if (lost !== undefined) return `volume ${lost} would have no Primary`;
    if (group.instanceOf !== undefined) return "no other instance would keep running";
    return this.#lackOfMemory(group) ?? this.whyUnplaced(group);
  }

  /** Explains why a group or an instance would be placed on no other node. */
  whyUnplaced(group: GroupStatus): string {
    if (this.#survey.document.maintenance) return "the cluster is in maintenance mode";
    if ((group.candidates ?? []).every(({ node }) => node === group.owner) && !this.#isSettled) {
      return "no other node is configured to run it";
    }
    const tie = "is ruled out by together_with or never_with";
    return this.#successors(group)
      .map((each) => `${each.node} ${this.#objection(group, each) ?? each.against ?? tie}`)
      .join("; ");
  }

  /** Whether a node has shut down cleanly. It then needs no fence, and is in no in-sync set. */
  #hasLeft(node: string): boolean {
    return this.#isSettled &&
      this.#survey.online.some(({ name, stopping }) => name === node && stopping);
  }

  /** A group that is starting or stopping may also settle on the node that has it now. */
  #successors({ candidates = [], owner }: GroupStatus): CandidateStatus[] {
    return candidates.filter(({ node }) => this.#isSettled || node !== owner);
  }

  /** A shared volume of the group that no node would serve. */
  #lostVolume(group: GroupStatus): string | undefined {
    const lost = primaryGroups(this.#survey.document, group).find((each) => !this.serves(each));
    return lost && this.#survey.volumesOf(lost)[0]?.name;
  }

  /** Whether the active node would keep the group. */
  #stays(group: GroupStatus): boolean {
    const { owner } = group;
    if (owner === null || group.state !== "running" || !this.#node(owner)) return false;
    const { code = "" } = group.candidates?.find(({ node }) => node === owner)?.objection ?? {};
    if (this.#isSettled && !this.#survey.document.maintenance && LEAVES.includes(code)) {
      return false;
    }
    const volumes = this.#survey.volumesOf(group);
    const copies = volumes.map((volume) =>
      volume.upToDate.filter((node) => this.#holds(volume.name, node))
    );
    // An active node whose disk has failed serves from the disk of its peer.
    if (copies.some((nodes) => nodes.length === 0)) return false;
    const isSole = volumes.length > 0 &&
      volumes.every(({ upToDate }) => upToDate.every((it) => it === owner || this.#hasLeft(it)));
    const hasQuorum = this.#hasQuorum(owner) || this.#excuses("quorum", owner, group.name);
    const hasFence = !this.#lacksFence(owner, group) || this.#excuses("fence", owner, group.name);
    return isSole || hasQuorum && hasFence;
  }

  /** The nodes that could start the group. */
  takers(group: GroupStatus): string[] {
    if (this.#survey.document.maintenance) return [];
    return this.#successors(group).filter((each) => this.#objection(group, each) === null)
      .map(({ node }) => node);
  }

  /** The first objection that is not excused, as the end of a sentence about the node. */
  #objection(group: GroupStatus, candidate: CandidateStatus): string | null {
    for (const [code, text] of this.#objections(group, candidate)) {
      if (text && !this.#excuses(code, candidate.node, group.name)) return text;
    }
    return null;
  }

  /** Tests a candidate, only as far as the caller reads. An objection without a text does not apply. */
  *#objections(
    group: GroupStatus,
    candidate: CandidateStatus,
  ): Generator<[ObjectionCode, string | null | undefined | false]> {
    const { node, against, objection } = candidate;
    const survey = this.#survey;
    // The ban is a problem of its own, which has the details.
    yield ["banned", objection?.code === "banned" && "is banned after a failure"];
    // The service is expected to replace a primary that has failed together with its node.
    const isPromoted = missingRole(survey, group, candidate) === "one" &&
      !this.#node(group.owner ?? "");
    // A constraint depends only on where other groups run, and so changes when they move.
    const isWaived = isPromoted || objection?.code === "constraint";
    yield [objection?.code ?? "unfit", !isWaived && against];
    yield ["unreachable", !this.#node(node) && "is unreachable"];
    if (!this.#node(node)) return;
    yield ["unpromotable", isPromoted && whyUnpromotable(group, this.#node(node))];
    yield ["disconnected", whyDisconnected(this.#alive, node, group.name)];
    const isAlone = reachesNothing(survey, node, group);
    yield ["unpinged", isAlone && "reaches no ping target and no node on the client network"];
    const behind = survey.volumesOf(group).find(({ name }) => !this.#holds(name, node));
    yield ["replica", behind && `has no up-to-date replica of volume ${behind.name}`];
    yield ["unready", group.unready?.[node] !== undefined && "would fail to start it"];
    yield ["difference", breakingDifference(survey.document, group, node)];
    yield ["fence", this.#lacksFence(node, group) && `could not fence ${this.#failure.node}`];
    yield ["quorum", !this.#hasQuorum(node) && "would have no quorum"];
  }

  /** The memory of a host is short only for all arriving guests together, so the placement comes first. */
  #lackOfMemory(group: GroupStatus): string | undefined {
    const lack = memoryLack(this.#survey, this, group);
    const counts = lack?.isCertain && !this.#excuses("memory", lack.node, group.name);
    return counts ? lack.text : undefined;
  }

  /** Whether a node would have to fence the failed node to run the group, but cannot. */
  #lacksFence(by: string, { owner, requiresFence }: GroupStatus): boolean {
    const { kind, node } = this.#failure;
    const { mode, solo } = this.#survey.document.quorum;
    const isNeeded = mode === "fencing" ? solo !== by : requiresFence === true && owner === node;
    return kind === "node" && isNeeded &&
      this.#survey.reports("fence-unavailable", node).some((report) => report.node === by);
  }

  #node(name: string): NodeStatus | undefined {
    return this.#alive.find((node) => node.name === name);
  }

  #holds(volume: string, node: string): boolean {
    const { kind, node: failed, name } = this.#failure;
    if (!this.#node(node) || kind === "disk" && failed === node && name === volume) return false;
    const status = this.#survey.document.volumes.find(({ name }) => name === volume)!;
    return this.#survey.isInSync(status, node);
  }

  #hasQuorum(name: string): boolean {
    if (!this.#quorums.has(name)) this.#quorums.set(name, this.#countVotes(name));
    return this.#quorums.get(name)!;
  }

  #countVotes(name: string): boolean {
    const { mode, expected, have, joint, solo } = this.#survey.document.quorum;
    // One node of a pair continues alone, after fencing its peer if the mode requires that.
    if (mode !== "majority") {
      if (solo !== undefined) return solo === name;
      return have && (joint !== false || this.#failure.kind === undefined);
    }
    const node = this.#node(name)!;
    const votes = this.#alive.filter((other) =>
      other.voter !== false && (other === node || this.#isConnected(node, other))
    );
    const beyond = this.#survey.offline.filter((other) =>
      other.voter && this.#survey.isHeardBy(other, node) && this.#isConnected(node, other)
    );
    return 2 * (votes.length + beyond.length) > expected;
  }

  #isConnected(one: NodeStatus, other: NodeStatus): boolean {
    const { kind, node, name } = this.#failure;
    const unusable = unusablePaths(this.#survey, kind === "node" ? node! : null)
      .filter(({ ends }) => ends.includes(one.name) && ends.includes(other.name));
    return one.links.some((_, index) =>
      unusable.every(({ link }) => link !== index) &&
      index < other.links.length && !this.#survey.isLinkDown(index, one.name, other.name) &&
      ![one, other].some((end) =>
        kind === "link" && end.name === node && end.links[index]!.address === name
      )
    );
  }
}
