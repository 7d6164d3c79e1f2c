/** Reports where a group runs and where it could run, for use by other groups and by commands. */
import type { GroupHints } from "../../../protocol/group_hints.ts";
import type { GroupRecord } from "../../../protocol/messages.ts";
import { rankReceivers } from "../../ownership/candidates.ts";
import { firstTake } from "../../ownership/first_take.ts";
import type { OwnershipInput } from "../../ownership/input.ts";
import { refusalLasts } from "../../register/windows.ts";
import { type GroupIn, knownGroup, type ReadonlyState } from "../../state/cluster_state.ts";
import {
  isAdoptable,
  isLeaving,
  isRetrying,
  isStarting,
  type ReadonlyGroup,
} from "../../state/group_state.ts";
import { ownerLostSince } from "../lease/owner_loss.ts";

const HINTS = {
  starting: isStarting,
  stopping: ({ phase, heldStopReason }: ReadonlyGroup) =>
    phase === "stopping" && heldStopReason === null || phase === "releasing",
  leaving: (group: ReadonlyGroup) => group.constraints.isTied && isLeaving(group),
  volumesOnly: (group: ReadonlyGroup) => group.volumeSubset !== null,
};

/** Returns the heartbeat fields that describe the state of this node's groups. */
export function statedGroups(state: ReadonlyState): GroupHints {
  const groups = [...state.groups.values()];
  const lists = Object.entries(HINTS).flatMap(([key, holds]) => {
    const names = groups.filter(holds).map(({ config }) => config.name);
    return names.length === 0 ? [] : [[key, names]];
  });
  const cutOff = state.quorumSince === null;
  return { ...Object.fromEntries(lists), ...(cutOff && { cutOff }) };
}

/**
 * Whether a node last reported this state for the group. For the local node, the current state is
 * used.
 */
export function nodeReports(
  state: ReadonlyState,
  node: string,
  hint: keyof typeof HINTS,
  group: ReadonlyGroup,
): boolean {
  if (node === state.self.node) return HINTS[hint](group);
  return state.membership.peers.get(node)?.heartbeat?.[hint]?.includes(group.config.name) ?? false;
}

/** Whether `node` holds the group despite its ban, as it has last reported. */
export function isRetriedOn(state: ReadonlyState, group: ReadonlyGroup, node: string): boolean {
  if (node === state.self.node) return isRetrying(group);
  const failure = state.membership.peers.get(node)?.heartbeat?.failed[group.config.name];
  return failure?.retryIn !== undefined && nodeReports(state, node, "starting", group) &&
    !nodeReports(state, node, "volumesOnly", group);
}

/** Returns the state of a group whose recorded owner is a peer, according to its last heartbeat. */
export function stateOnPeer(
  state: ReadonlyState,
  { config: { name }, register }: ReadonlyGroup,
  { owner, version }: GroupRecord,
): "starting" | "running" | "stopping" {
  const peer = state.membership.peers.get(owner!.node);
  if (!peer?.heartbeat) return "running";
  const { starting, stopping, asks, failed, known } = peer.heartbeat;
  if (starting?.includes(name)) return "starting";
  // A restarted agent may be about to adopt the running group.
  if (peer.incarnation !== owner!.incarnation) return "running";
  const hasTenure = Object.hasOwn(asks, name);
  // The record can arrive before the first heartbeat of a tenure, and outlasts a failed start.
  if (!hasTenure && (known[register]?.version ?? 0) < version) return "starting";
  const isOver = !hasTenure || stopping?.includes(name);
  return isOver && Object.hasOwn(failed, name) ? "stopping" : "running";
}

/**
 * Returns the node on which resources of the group may be running, even if its agent is restarting
 * or unreachable from this node.
 */
export function holderOf(state: ReadonlyState, group: ReadonlyGroup): string | null {
  const { node } = state.self;
  const record = knownGroup(state, group);
  if (record?.owner === null) return null;
  if (group.phase !== "idle" && !group.isStoppingByForce || isAdoptable(group)) return node;
  if (!record?.owner || record.owner.node === node) return null;
  const { owner, epoch } = record;
  const isHeld = ownerLostSince(state, group, record) === null ||
    refusalLasts(state, group.config.name, { ...owner, epoch }) > 0 ||
    isHeardByOthers(state, group, owner.node);
  return isHeld ? owner.node : null;
}

/**
 * Whether other voters are granting heartbeats from `node` that the local node has not received.
 */
export function isHeardByOthers(state: ReadonlyState, group: ReadonlyGroup, node: string): boolean {
  const peer = state.membership.peers.get(node);
  if (peer === undefined) return false;
  // Frames of a run that has never heard this node are counted, but their contents are dropped.
  const received = peer.heartbeat === null ? 0 : peer.highest;
  return [...group.lease.seenGrants.values()].some(({ grant, at }) =>
    grant.node === node && state.now - at < state.timing.deadtime &&
    (grant.incarnation - peer.incarnation || grant.seq - received) > 0
  );
}

/** Returns the nodes that could take the group if constraints are ignored, best first. */
export function eligibleNodes(input: OwnershipInput): string[] {
  const able = rankReceivers(input).filter(({ against }) => against === null)
    .map(({ node }) => node);
  if (input.record !== null) return able;
  const patient = { ...input, booting: false, waitedFor: Infinity };
  return able.filter((node) => {
    const { action, leaves } = firstTake({ ...patient, self: { node, incarnation: 0 } });
    // The source of a resync cannot run the group.
    return action === "take" && leaves === undefined;
  });
}

/** Looks up groups by name, skipping unknown names. */
export function groupsNamed<State extends ReadonlyState>(
  { groups }: State,
  names: readonly string[],
): GroupIn<State>[] {
  return names.flatMap((name) => groups.get(name) ?? []) as GroupIn<State>[];
}
