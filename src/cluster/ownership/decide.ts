/**
 * Decides which node should own a group, and why. The decision is a pure function of the record,
 * membership, health and configuration. Every node computes it and acts only on its own part of the
 * result. The first candidate takes the group immediately and the others wait a little, so that two
 * candidates do not compete.
 */
import { formatSeconds } from "../../base/format.ts";
import { sameIncarnation } from "../../protocol/ballot.ts";
import type { Decision, Reason } from "../../protocol/decision.ts";
import type { GroupRecord } from "../../protocol/messages.ts";
import {
  explainNoCandidate,
  factsOf,
  ineligibilityReason,
  rankCandidates,
  type RankedCandidate,
  rankReceivers,
  riskOf,
  sortByScore,
  whyDoubtful,
} from "./candidates.ts";
import { none, release, wait } from "./decision.ts";
import { firstTake } from "./first_take.ts";
import type { GroupFacts, NodeFacts, OwnershipInput } from "./input.ts";
import { ownerLives } from "./record_volumes.ts";
import { leaveBattery } from "./battery.ts";
import { decideAsLastResort, lastResorts } from "./last_resort.ts";
import { reachableReplica } from "./replica_eligibility.ts";
import {
  decideAsResyncSource,
  type ResyncPlan,
  resyncPlans,
  takeForResync,
} from "./resync_first.ts";
import { followStop, staysStopped } from "./stopped.ts";
import { FLAWLESS, requiresPrimary, scoreOf } from "../../config/constraints/check_results.ts";
import { isInstance } from "../../config/constraints/instances.ts";
import { leaveLostNetwork, whyLessConnected, whyLessReachable } from "./lost_network.ts";

/**
 * A node that clients cannot reach waits this many more deadtimes. Its take would serve nobody,
 * and could remove the better node's replica from the in-sync set.
 */
const DISCONNECTED_WAIT = 10;

const IN_MAINTENANCE = none(
  "maintenance",
  "The cluster is in maintenance mode, so no group is started, stopped or moved",
);

/** Decides what the local node should do about the group. */
export function decide(input: OwnershipInput): Decision {
  const { record } = input;
  const settled = decideFromGroupFacts(input);
  if (settled !== null) return settled;
  if (isOwner(input)) return decideAsOwner(input);
  return record === null ? firstTake(input) : decideAsCandidate(input, record);
}

/** Whether the record names the local agent process as the owner, and it is serving the group. */
export function isOwner({ record, self, serving }: GroupFacts): boolean {
  return serving && record !== null && sameIncarnation(record.owner, self);
}

/**
 * Decides the common cases, which do not depend on the facts about the nodes. Returns null if those
 * facts are needed.
 */
export function decideFromGroupFacts(input: GroupFacts): Decision | null {
  if (!input.quorum && input.sole) {
    return none(
      "sole",
      `No quorum, but ${input.self.node} continues because it has the only up-to-date data`,
    );
  }
  if (!input.quorum) {
    return wait("no-quorum", "No quorum, so the group cannot be started, moved or failed over");
  }
  if (input.maintenance && !input.adopts) return IN_MAINTENANCE;
  // Even a stopped group is taken from a lost owner, because only a take proves that the group no
  // longer runs there.
  const isAtRest = input.volumes.length === 0 && input.record?.owner === null;
  if (input.record?.stopped && isAtRest) return staysStopped(input);
  if (isOwner(input) || input.freeFor !== null) return null;
  if (input.record?.stopped) return staysStopped(input);
  const owner = input.record?.owner?.node ?? "nobody";
  return none("owned", `${owner} is the active node`, { owner });
}

function decideAsOwner(input: OwnershipInput): Decision {
  const { record, self } = input;
  const own = input.nodes.find((facts) => facts.node === self.node)!;
  const ranked = rankReceivers(input);
  const ownRank = ranked.findIndex(({ node }) => node === self.node);
  const others = ranked.filter(({ node, against }) => node !== self.node && against === null);
  const best = others[0]?.node;
  if (input.part !== null) return decideAsResyncSource(input, record!, input.part, best);
  const followed = followStop(input);
  if (followed !== null) return followed;
  if (own.standby) {
    const text = best === undefined
      ? `${self.node} is in standby mode, so the group stops, because no other node can run it`
      : `${self.node} is in standby mode, so the group moves to ${best}`;
    return release("standby", text, best);
  }
  const wanted = record?.wanted;
  const targets = others.filter(({ node }) => !whyLessConnected(input, node, self.node));
  if (wanted !== undefined && targets[0]?.node === wanted) {
    return release("moved", `An administrator requested a switchover to ${wanted}`, wanted);
  }
  // A stopped group is not moved automatically, because an administrator may be working on its
  // volumes.
  if (input.bare) return staysStopped(input);
  if (own.rating.failed !== undefined) return leaveFailing(own, best);
  if (own.failed !== null) return decideAsLastResort(input, best);
  // Any other eligible node is a second primary, which may be outdated whatever its score is.
  if (input.group.checks?.some(requiresPrimary)) return serving(input);
  const reasons = [
    leaveLostNetwork(input, targets),
    connectivity(input, ranked[ownRank], targets) ?? leaveBattery(input, own, targets[0]),
  ].filter((each) => each !== null);
  const better = reasons.find(({ action }) => action === "release") ?? reasons[0];
  if (better !== undefined) return better;
  const bestRank = ranked.findIndex(({ node }) => node === best);
  if (wanted !== self.node && best !== undefined && bestRank < ownRank) {
    const back = failback(input, best);
    if (back !== null) return back;
  }
  return serving(input);
}

/** The decision that the owner keeps the group. */
export function serving({ self, record }: GroupFacts): Decision {
  return none("serving", `${self.node} is the active node`, { epoch: record?.epoch ?? 0 });
}

/** The owner gives up the group because a required check fails, even if no node can take it. */
export function leaveFailing({ node, rating }: NodeFacts, to: string | undefined): Decision {
  const goes = to === undefined ? "stops, because no other node can run it" : `moves to ${to}`;
  const text = `The required check ${rating.failed} fails on ${node}, so the group ${goes}`;
  return release("check-required", text, to);
}

/**
 * Moves the group to a node that has had a higher score for long enough. Returns null if no node
 * has a higher score.
 */
function connectivity(
  input: OwnershipInput,
  own: RankedCandidate | undefined,
  others: readonly RankedCandidate[],
): Decision | null {
  const { group, group: { ping }, pingSettle } = input;
  const [first] = others;
  if (!first || !own || scoreOf(group, first) <= scoreOf(group, own)) return null;
  const { node, reaches, penalty = 0 } = first;
  const { betterFor, sameConfig } = factsOf(input, node)!;
  if (penalty < (own.penalty ?? 0)) {
    const text = `Failing checks cost ${own.node} ${own.penalty} points and ${node} ${penalty}`;
    // Checks settle by rise and fall. A node with different weights might return the group at once.
    return input.rests || !sameConfig && betterFor < pingSettle
      ? none("check-score-soon", `${text}. If this persists, the group moves to ${node}`)
      : release("check-score", `${text}, so the group moves to ${node}`, node);
  }
  if (own.reaches === null || reaches === null) return null;
  const known = { to: node, reaches, own: own.reaches, of: ping.length, betterForMs: betterFor };
  const text =
    `${node} reaches ${reaches} of ${ping.length} ping targets and ${own.node} reaches ` +
    `${own.reaches}`;
  if (betterFor < pingSettle || input.rests) {
    return none(
      "connectivity-soon",
      `${text}. If this persists, the group moves to ${node}`,
      known,
    );
  }
  return release(
    "connectivity",
    `${text}. This has lasted ${
      formatSeconds(pingSettle)
    } (ping_settle), so the group moves to ${node}`,
    node,
    known,
  );
}

/**
 * Decides whether the group fails back to `best` now or later. Returns null if failback does not
 * apply.
 */
function failback(input: OwnershipInput, best: string): Decision | null {
  const { group, nodes, settleTime, rests } = input;
  if (group.failback === "never" || !group.prefer.includes(best)) return null;
  // A short outage changes the ranks, but must not move the group.
  if (riskOf(input, best) > 0 || riskOf(input, input.self.node) > 0) return null;
  const { aliveFor, calmFor, sameConfig, network } = nodes.find(({ node }) => node === best)!;
  if (network?.isSteady === false) {
    const text = `Failback to ${best} is postponed until its client network is stable`;
    return none("failback-soon", text, { to: best });
  }
  if (!sameConfig) {
    // The other configuration may prefer this node, and the group would then move back and forth
    // forever.
    return none(
      "failback-config",
      `Failback to ${best} is postponed, because ${best} has a different configuration`,
      {
        to: best,
      },
    );
  }
  if (rests) {
    const text =
      `Failback to ${best} is postponed, because the group has just moved and the voters ` +
      "respond slowly";
    return none("failback-soon", text, { to: best });
  }
  if (group.failback === "now") {
    return aliveFor >= settleTime
      ? release(
        "failback",
        `${best} is preferred and available again, so the group fails back`,
        best,
      )
      : none(
        "failback-soon",
        `Failback to ${best} is pending, because ${best} has only just come online`,
        { to: best },
      );
  }
  const { after } = group.failback;
  const known = { to: best, calmForMs: calmFor, afterMs: after };
  const text = `${best} is preferred and has been healthy for ${Math.floor(calmFor / 1000)} s`;
  return calmFor >= after
    ? release("failback", `${text}, so the group fails back`, best, known)
    : none("failback-soon", `${text}. Failback follows at ${after / 1000} s`, known);
}

/**
 * Names the node or replica to wait for just after the quorum has returned, or returns null. A
 * repair that makes a majority reachable usually makes the other nodes reachable a moment later.
 */
function awaitedAfterQuorum(input: OwnershipInput, { owner, volumes }: GroupRecord): string | null {
  if (owner === null) return null;
  if (owner.node !== input.self.node) return owner.node;
  // The local disk may have been restored from a snapshot, which only a comparison with the other
  // member would reveal.
  const unheard = Object.entries(volumes).find(([name, { upToDate }]) =>
    upToDate.some((id) => reachableReplica(input.nodes, name, id) === null)
  );
  return unheard === undefined ? null : `another up-to-date replica of volume ${unheard[0]}`;
}

function decideAsCandidate(input: OwnershipInput, record: GroupRecord): Decision {
  const { self } = input;
  const awaited = input.quorumFor < input.delayPerRank ? awaitedAfterQuorum(input, record) : null;
  if (awaited !== null) {
    const text = `Quorum was just regained. Waiting briefly for ${awaited} to become reachable`;
    return wait("quorum-new", text, {
      owner: record.owner?.node ?? "released",
      forMs: input.quorumFor,
    });
  }
  if (input.adopts && canAdopt(input)) {
    const text =
      `The restarted agent on ${self.node} is adopting the group, which is still running`;
    return {
      action: "take",
      to: self.node,
      why: { rule: "take", text, known: { epoch: record.epoch } },
    };
  }
  return input.maintenance ? IN_MAINTENANCE : decideByRank(input, record);
}

/**
 * Whether this node may adopt the running group. Standby mode and checks are ignored, because a
 * group can only be stopped cleanly after it has been adopted.
 */
function canAdopt(input: OwnershipInput): boolean {
  return ineligibilityReason(input, {
    ...factsOf(input, input.self.node)!,
    standby: false,
    rating: FLAWLESS,
  }) === null;
}

function decideByRank(input: OwnershipInput, record: GroupRecord): Decision {
  const { self, freeFor } = input;
  const ranked = sortByScore(input, lastOwnerFirst(rankCandidates(input), record));
  // An owner that is alive but has lost its lease cannot serve, so another node must take over.
  const others = ranked.filter(({ node }) =>
    !(record.owner?.node === node && node !== self.node && ownerLives(input, record))
  );
  const able = ableAmong(input, others);
  // Consider taking the group just for a resync only if no node can run the whole group.
  const parts = able.length > 0 ? [] : resyncPlans(input, record, ranked.map(({ node }) => node))
    .filter(({ source }) => others.some(({ node }) => node === source));
  const takers = able.length > 0 ? able : parts.map(({ source }) => source);
  const known: Record<string, string | number | boolean> = {
    owner: record.owner?.node ?? "released",
    epoch: record.epoch,
    freeForMs: freeFor ?? 0,
  };
  for (const { node, against } of ranked) if (against !== null) known[node] = against;
  const first = takers[0];
  if (first === undefined) {
    const rule = isInstance(input.group.name) ? "instance-waits" : "no-candidate";
    return explainNoCandidate(input, ranked, rule, known);
  }
  const rank = takers.indexOf(self.node);
  if (rank < 0) {
    return { ...wait("other-takes", `${first} is expected to start the group`, known), to: first };
  }
  const isOnlyOne = able.length > 0 &&
    Object.values(record.volumes).some(({ upToDate }) => upToDate.length === 1);
  if (input.booting && !isMeantForSelf(input, record, able) && !isOnlyOne) {
    return wait(
      "booting",
      `Waiting for nodes that have not been reachable since the agent on ${input.self.node} ` +
        "started (initdead)",
      known,
    );
  }
  const forPart = parts.length > 0;
  const patience = rank * input.delayPerRank + (forPart ? input.settleTime : 0) +
    startupAllowance(input, record, first) + networkAllowance(input, record, first);
  if (input.waitedFor < patience) {
    const waits = rank === 0
      ? wait(
        "resync-first-soon",
        "No node that can run the group has the newest data of all volumes. A resync will " +
          "start shortly",
        known,
      )
      : wait("after-you", `Waiting for ${first}, which has priority, to start the group`, known);
    return { ...waits, to: first, waitsFor: forPart ? `${first} for a part` : first };
  }
  const against = ranked.find(({ node }) => node === self.node)?.against ?? null;
  return takeDecision(self.node, record, known, parts[rank], against);
}

/**
 * The nodes that may take the group, in the order of their turns. The banned nodes that may retry it
 * get a turn if no other node is eligible, or if the others may never take theirs.
 */
function ableAmong(input: OwnershipInput, ranked: readonly RankedCandidate[]): string[] {
  const able = ranked.filter(({ against }) => against === null).map(({ node }) => node);
  if (able.some((node) => whyDoubtful(input, node) === null)) return able;
  const resorts = lastResorts(input).filter((node) => ranked.some((each) => each.node === node));
  return [...able, ...resorts];
}

/**
 * Whether a node that has just started need not wait for the nodes that it has not heard. In a
 * switchover, the wait would leave the group stopped, or return it to the node that has released it.
 */
function isMeantForSelf(
  input: OwnershipInput,
  { owner, wanted }: GroupRecord,
  able: readonly string[],
): boolean {
  if (owner !== null) return owner.node === input.self.node;
  return wanted === input.self.node && able.length > 1 ||
    input.group.candidates.every((node) => factsOf(input, node)?.alive);
}

/** The target of a move needs time to find its quorum if its agent has just started. */
function startupAllowance(input: OwnershipInput, record: GroupRecord, first: string): number {
  if (record.owner !== null || record.wanted !== first || first === input.self.node) return 0;
  return factsOf(input, first)!.aliveFor < 2 * input.settleTime ? input.settleTime : 0;
}

/** The further time that a node gets if clients reach it better than the local node. */
function networkAllowance(input: OwnershipInput, record: GroupRecord, first: string): number {
  if (whyDoubtful(input, first) !== null) return 0;
  // After a forced stop, this node could take the group at once, while the others await its lease.
  const isWorse = sameIncarnation(record.owner, input.self) ? whyLessReachable : whyLessConnected;
  return isWorse(input, input.self.node, first) ? DISCONNECTED_WAIT * input.settleTime : 0;
}

/**
 * The decision that this node takes the group. If `part` is set, the node cannot run the whole
 * group and takes it only to resynchronize volumes.
 */
function takeDecision(
  self: string,
  record: GroupRecord,
  known: Reason["known"],
  part: ResyncPlan | undefined,
  against: string | null,
): Decision {
  const from = record.owner === null
    ? "The group has no active node"
    : record.owner.node === self
    ? `The group was last active on ${self}`
    : `The lease of ${record.owner.node} has expired`;
  if (part === undefined) {
    const usual = record.owner?.node === self ? "is resuming it" : "is taking over";
    const does = against === null ? usual : "is retrying it, because no other node can run it";
    const why: Reason = { rule: "take", text: `${from}, so ${self} ${does}`, known };
    return { action: "take", to: self, why };
  }
  return takeForResync(part, against, from, known);
}

/**
 * Moves the last owner to the front, behind only the target of a manual move, because its restarted
 * agent may take the group without waiting for the lease to expire.
 */
function lastOwnerFirst(ranked: RankedCandidate[], record: GroupRecord): RankedCandidate[] {
  const place = (node: string) => node === record.wanted ? 0 : node === record.owner?.node ? 1 : 2;
  return ranked.map((each, index) => ({ each, index }))
    .sort((a, b) => place(a.each.node) - place(b.each.node) || a.index - b.index)
    .map(({ each }) => each);
}
