/** Keeps the Primary of a shared volume on a node where it is of use to the attached groups. */
import { isInstance } from "../../../config/constraints/instances.ts";
import type { Decision } from "../../../protocol/decision.ts";
import type { GroupFailure } from "../../../protocol/messages.ts";
import { decide, isOwner, serving } from "../../ownership/decide.ts";
import { release } from "../../ownership/decision.ts";
import type { OwnershipInput } from "../../ownership/input.ts";
import { knownGroup, type ReadonlyState } from "../../state/cluster_state.ts";
import type { ReadonlyGroup } from "../../state/group_state.ts";
import { followedUsers } from "../conditions/followed_users.ts";
import { gatherFacts } from "./facts.ts";
import { eligibleNodes } from "./group_location.ts";

/** Decides about the group that runs a Primary. */
export function decideForPrimary(
  state: ReadonlyState,
  primary: ReadonlyGroup,
  input: OwnershipInput,
): Decision {
  const needed = onlyUsefulNode(state, primary, input);
  if (needed === null) return decide(input);
  const tie = `may be unreachable from ${needed.node}, where group ${needed.user} must run`;
  const nodes = input.nodes.map((each) => each.node === needed.node ? each : { ...each, tie });
  if (!isOwner(input)) return decide(needed.isCutOff ? { ...input, nodes } : input);
  const decision = decide(input);
  if (needed.node === state.self.node) {
    const { rule } = decision.why;
    const isOptional = BY_NETWORK.includes(rule) || needed.isCutOff && rule === "failback";
    return isOptional ? serving(input) : decision;
  }
  if (!needed.isCutOff || decision.action === "release" || input.rests) return decision;
  const text = `${cannotAttach(needed)}, so the Primary moves to ${needed.node}`;
  return release("network-lost", text, needed.node);
}

const BY_NETWORK: readonly Decision["why"]["rule"][] = [
  "network-lost",
  "network-lost-soon",
  "connectivity",
  "connectivity-soon",
];

/** A node with an up-to-date replica, which is the only node that can run the volume's user. */
export interface UsefulNode {
  readonly node: string;
  readonly user: string;
  /** The user is down, because it cannot attach from that node. */
  readonly isCutOff: boolean;
}

/** Describes a user that is cut off, as a clause. */
export function cannotAttach({ node, user }: UsefulNode): string {
  return `${node} is the only node for group ${user} and cannot reach the Primary`;
}

/** Returns null if the group is not a Primary, or its user does not depend on one replica's node. */
export function onlyUsefulNode(
  state: ReadonlyState,
  primary: ReadonlyGroup,
  input: OwnershipInput,
): UsefulNode | null {
  const [user] = followedUsers(state, primary);
  if (!user || isInstance(user.config.name) || knownGroup(state, user)?.stopped) return null;
  const facts = gatherFacts(state, user);
  const nodes = facts.nodes.map((it) => needsPrimary(it.failed) ? { ...it, failed: null } : it);
  const [able, hopeful] = [eligibleNodes(facts), eligibleNodes({ ...facts, nodes })];
  const isCutOff = able.length === 0;
  const hosts = eligibleNodes(input);
  const [node, other] = isCutOff ? hopeful.filter((each) => hosts.includes(each)) : hopeful;
  if (node === undefined || other !== undefined || !hosts.includes(node)) return null;
  return { node, user: user.config.name, isCutOff };
}

/** Whether a ban may end as soon as its node reaches the Primary. */
export function needsPrimary(ban: GroupFailure | null): boolean {
  return ban?.againIn !== undefined &&
    (ban.code === "attachment-lost" || ban.code === "start-timeout");
}
