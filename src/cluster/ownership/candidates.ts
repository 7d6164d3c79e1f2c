/** Ranks the nodes that could run a group, and gives the reason why a node cannot. */
import type { Objection, Promotion } from "../../protocol/failure.ts";
import type { GroupRecord } from "../../protocol/messages.ts";
import type { GroupConfig } from "../../config/types.ts";
import type { NodeFacts, OwnershipInput } from "./input.ts";
import { ineligibilityByVolumes } from "./record_volumes.ts";
import { POWER_RISK } from "../../protocol/power.ts";
import { banText, cleanupAdvice, noCandidateText, SEE_HEALTH } from "../../protocol/wording.ts";
import { scoreOf } from "../../config/constraints/check_results.ts";
import type { Rule } from "../../explanations/rules.ts";
import type { Decision, Reason } from "../../protocol/decision.ts";

/** The reason why a node that is not yet in the list of voters cannot run a group. */
export const JOINING = "has not joined the voters yet";

/** A candidate for a group. `against` is the reason why it cannot run the group now, or null. */
export interface RankedCandidate {
  readonly node: string;
  readonly against: string | null;
  /** The facts of `against`, if the node itself is ineligible. */
  readonly objection?: Objection;
  /** How many of the group's ping targets the node reaches, or null if that is unknown. */
  readonly reaches: number | null;
  /** The sum of the weights of the group's checks that fail on it; absent: 0. */
  readonly penalty?: number;
}

/**
 * Ranks the candidates of the group, best first, including those that cannot run it now. A higher
 * score from pings and checks overrides the configured preference. An unknown ping result does not
 * lower the score.
 */
export function rankCandidates(
  input: OwnershipInput,
): RankedCandidate[] {
  const ranked = candidateOrder(input.group, input.record).map((node) => {
    const facts = factsOf(input, node);
    const penalty = facts?.rating.penalty ?? 0;
    const found = facts
      ? ineligibility(input, facts)
      : because("unconfigured", "is not in the configuration");
    return {
      node,
      against: null,
      ...found,
      reaches: facts?.reaches ?? null,
      ...(penalty > 0 && { penalty }),
    };
  });
  return sortByScore(input, ranked);
}

/** The candidates as targets of a planned move. */
export function rankReceivers(input: OwnershipInput): RankedCandidate[] {
  return rankCandidates(input).map((ranked) =>
    ranked.against === null ? { ...ranked, against: whyDoubtful(input, ranked.node) } : ranked
  );
}

/**
 * Returns the reason why an eligible node may never take the group, or null. Such a node keeps its
 * rank for a group that has no owner, which costs the others only their turn. No running group is
 * stopped for it, and no node waits longer than that turn.
 */
export function whyDoubtful(input: OwnershipInput, node: string): string | null {
  const facts = factsOf(input, node);
  if (facts?.cutOff) return "does not receive all heartbeats (check its network and firewall)";
  if (!facts?.lacksGroup) return null;
  return 'runs a configuration without this group (run "bascule apply" on a node that has the ' +
    "current file)";
}

/** Sorts by client networks, then by the score from pings and checks, then by the power supply. */
export function sortByScore(
  input: OwnershipInput,
  ranked: readonly RankedCandidate[],
): RankedCandidate[] {
  const score = (each: RankedCandidate) => scoreOf(input.group, each);
  return ranked.toSorted((a, b) =>
    lostNetworks(input, a.node) - lostNetworks(input, b.node) ||
    score(b) - score(a) || riskOf(input, a.node) - riskOf(input, b.node)
  );
}

/** The number of the group's client networks from which a node is disconnected. */
export function lostNetworks(input: OwnershipInput, node: string): number {
  return factsOf(input, node)?.network?.lost.length ?? 0;
}

/** How much a node is avoided because of its power supply. */
export function riskOf(input: OwnershipInput, node: string): number {
  return factsOf(input, node)?.powerRisk ?? POWER_RISK.none;
}

/**
 * Orders the candidates by preference: the target of a manual move, the node on which the group was
 * stopped, the nodes in `prefer`, and then the others in the order of the configuration file.
 */
function candidateOrder(group: GroupConfig, record: GroupRecord | null): string[] {
  const wanted = [record?.wanted, record?.last].filter((node) => node !== undefined);
  const all = [...wanted, ...group.prefer, ...group.candidates];
  return all.filter((node, index) =>
    group.candidates.includes(node) && all.indexOf(node) === index
  );
}

/** Returns the facts about a node, or undefined if the node is not configured. */
export function factsOf({ nodes }: OwnershipInput, node: string): NodeFacts | undefined {
  return nodes.find((each) => each.node === node);
}

/**
 * Returns the reason why a node cannot take the group now, or null if it can. The text is meant to
 * follow the node's name, as in "is unreachable".
 */
export function ineligibilityReason(input: OwnershipInput, facts: NodeFacts): string | null {
  return ineligibility(input, facts)?.against ?? null;
}

/** Returns the reason why a node cannot run the group regardless of its replicas, or null. */
export function nodeIneligibility(facts: NodeFacts): string | null {
  return objectionToNode(facts)?.against ?? null;
}

interface Ineligibility {
  readonly objection: Objection;
  readonly against: string;
}

function because(
  code: Exclude<Objection, { check: string }>["code"],
  against: string,
): Ineligibility {
  return { objection: { code }, against };
}

function ineligibility(input: OwnershipInput, facts: NodeFacts): Ineligibility | null {
  const found = objectionToNode(facts);
  if (found !== null || input.record === null) return found;
  const against = ineligibilityByVolumes(input, input.record, facts);
  if (against !== null) return because("replica", against);
  return facts.joining ? because("joining", JOINING) : null;
}

function objectionToNode(facts: NodeFacts): Ineligibility | null {
  if (!facts.alive) return because("unreachable", "is unreachable");
  if (facts.phase === null) return because("unreported", "has not reported its state yet");
  if (facts.phase === "stopping") return because("stopping", "is shutting down");
  if (facts.standby) return because("standby", "is in standby mode");
  if (facts.unfit !== undefined) return because("unfit", `cannot run any group (${facts.unfit})`);
  if (facts.oldFile) {
    return because(
      "old-file",
      "has an outdated configuration file with different addresses or volumes " +
        '(run "bascule apply" on a node that has the current file)',
    );
  }
  if (facts.conflict !== undefined) return because("conflict", facts.conflict);
  if (facts.failed !== null) return because("banned", banText(facts.failed));
  const { failed, pending } = facts.rating;
  if (failed !== undefined) {
    const against = `fails the required check ${failed}`;
    return { objection: { code: "check-failed", check: failed }, against };
  }
  if (pending !== undefined) {
    const against = `has no result of check ${pending} yet`;
    return { objection: { code: "check-pending", check: pending }, against };
  }
  return facts.tie === undefined ? null : because("constraint", facts.tie);
}

/**
 * A message, and the forced promotion that is the last resort. The message is logged and outlasts its
 * cause, so only the group's problem names the command, when it has lasted.
 */
interface Advice {
  readonly text: string;
  readonly promotion?: Promotion;
}

/** The decision that explains why no candidate can run the group, with a remedy if one exists. */
export function explainNoCandidate(
  input: OwnershipInput,
  ranked: readonly RankedCandidate[],
  rule: Rule,
  known: Reason["known"] = {},
): Decision {
  const { group, nodes } = input;
  const failed = nodes.some(({ node, failed }) =>
    failed !== null && group.candidates.includes(node)
  );
  const { text: advice, ...way }: Advice = failed
    ? { text: cleanupAdvice(group.name) }
    : remedyForReplacedDisks(input) ?? remedyForUnfilledVolume(input) ??
      remedyForLostReplica(input);
  const text = noCandidateText(group.name, ranked) + advice;
  // These are the only texts that the nodes contribute.
  const isPublic = nodes.every(({ failed, unfit }) =>
    unfit === undefined && (failed === null || failed.public)
  );
  return { action: "wait", why: { rule, text, known, ...(isPublic && { public: true }) }, ...way };
}

/** If every replica of a volume was created again, the record waits for replicas that are gone. */
function remedyForReplacedDisks(input: OwnershipInput): Advice | null {
  for (const { name, replicas } of input.volumes) {
    const upToDate = input.record?.volumes[name]?.upToDate ?? [];
    const replaced = replicas.flatMap(({ node }) => {
      const facts = factsOf(input, node);
      const replica = facts?.alive ? facts.replicas[name] : undefined;
      const isOpen = replica?.replicaId && replica.disk !== "Diskless";
      return isOpen && !upToDate.includes(replica.replicaId) ? [{ ...replica, node }] : [];
    });
    if (upToDate.length === 0 || replaced.length < replicas.length) continue;
    const holders = replaced.filter(({ blank, disk }) => blank === "no" && disk !== "Inconsistent");
    const way = holders.length > 0
      ? SEE_HEALTH
      : "None of them has data. Restore a backup to one disk, and adopt it with --keep-data";
    const text = `. All replicas of volume ${name} were created again. ${way}`;
    const promotion = { volume: name, holders: holders.map(({ node }) => node) };
    return { text, ...(holders.length > 0 && { promotion }) };
  }
  return null;
}

/**
 * A replica whose first resync has not ended is useless, even if it is promoted by force. If the node's
 * other replicas are in sync, the volume was probably just added, and the group can run without it.
 */
function remedyForUnfilledVolume({ group, nodes, volumes, record }: OwnershipInput): Advice | null {
  const candidates = nodes.filter(({ node }) => group.candidates.includes(node));
  const lost = candidates.filter(({ alive }) => !alive).map(({ node }) => node).join(" or ");
  for (const { alive, replicas } of candidates) {
    const behind = volumes.map(({ name }) => name).filter((name) =>
      !record?.volumes[name]?.upToDate.includes(replicas[name]?.replicaId ?? "")
    );
    const areUnfilled = behind.every((name) =>
      replicas[name] && (replicas[name].blank !== "no" || replicas[name].disk === "Inconsistent")
    );
    if (!lost || !alive || !areUnfilled || [0, volumes.length].includes(behind.length)) continue;
    const text =
      `. Restore ${lost}. If the group can run without volume ${behind.join(" and ")}, ` +
      'remove that volume from the group, and run "bascule config push"';
    return { text };
  }
  return null;
}

/**
 * Suggests a remedy if the reachable replicas may be missing writes and no up-to-date replica is
 * reachable. Returns an empty text in other cases.
 */
function remedyForLostReplica({ group, nodes, volumes, record }: OwnershipInput): Advice {
  const unknown = volumes.find(({ name }) => record?.volumes[name]?.upToDate.length === 0);
  if (unknown !== undefined) {
    const text =
      `. The quorum was forced, so no replica is known to have every write. ${SEE_HEALTH}`;
    return { text, promotion: { volume: unknown.name } };
  }
  const candidates = nodes.filter(({ node }) => group.candidates.includes(node));
  const lost = candidates.filter(({ alive }) => !alive).map(({ node }) => node);
  const left = candidates.find((facts) =>
    nodeIneligibility(facts) === null && volumes.every(({ name }) => {
      const replica = facts.replicas[name];
      return replica !== undefined && replica.replicaId !== "" &&
        replica.disk !== "Diskless" && replica.disk !== "Inconsistent";
    })
  );
  const [volume] = volumes;
  if (lost.length === 0 || left === undefined || volume === undefined) return { text: "" };
  const text = `. Restore ${
    lost.join(" or ")
  }, which may still be running the group. ${SEE_HEALTH}`;
  return { text, promotion: { volume: volume.name } };
}
