/** Adds volumes to the record of a running group, and removes them, within the group's epoch. */
import type { GroupTransition } from "../../../config/constraints/group_transition.ts";
import type { GroupRecord } from "../../../protocol/messages.ts";
import { type ClusterState, knownGroup, type ReadonlyState } from "../../state/cluster_state.ts";
import { type Group, isRetrying, type ReadonlyGroup } from "../../state/group_state.ts";
import type { Change } from "../../state/register_state.ts";
import { lineageOf } from "../placement/facts.ts";
import { gainChange, plainChange } from "../record/record_changes.ts";
import { usesElsewhere } from "../record/volume_uses.ts";
import { digestOf } from "../../../protocol/layout.ts";
import { fileOf } from "../../register/reservations.ts";
import type { Decision } from "../../../protocol/decision.ts";
import { wait } from "../../ownership/decision.ts";
import { awaitsRemoval, holdsData } from "./obstacles.ts";

/** The gained volumes that the group's record does not name yet. */
export function unrecordedGains(
  state: ReadonlyState,
  group: ReadonlyGroup,
  { gains }: GroupTransition,
): string[] {
  return gains.filter((volume) => !Object.hasOwn(knownGroup(state, group)?.volumes ?? {}, volume));
}

/** Whether a group that this node serves has to stop as a whole. */
export function mustStop(
  state: ReadonlyState,
  group: ReadonlyGroup,
  step: GroupTransition,
): boolean {
  if (step.stops || !step.next!.candidates.includes(state.self.node)) return true;
  if (step.gains.length + step.loses.length === 0) return false;
  return group.volumeSubset !== null || isRetrying(group) ||
    unrecordedGains(state, group, step).some((volume) =>
      !fitsEpoch(state, group, volume) || !holdsData(state, volume)
    );
}

/** A volume can join an epoch that is later than all of its own, or one that it has left itself. */
function fitsEpoch(state: ReadonlyState, group: ReadonlyGroup, volume: string): boolean {
  // The replica on a new node is unknown until the configuration has been applied.
  if (!state.transition.arrivals.some((each) => each.volume === volume)) return false;
  if (mayServeOtherGroup(state, group, volume)) return false;
  const [own, record] = [state.replicas.get(volume), knownGroup(state, group)];
  if (own === undefined || record === null) return true;
  if (own.epoch > 0 && own.lineage !== lineageOf(state, record)) return false;
  const highest = Math.max(
    own.epoch,
    ...state.membership.peers.values().map((peer) => peer.heartbeat?.replicas[volume]?.epoch ?? 0),
    ...usesElsewhere(state, { config: group.config, volumes: [{ name: volume }] })
      .map(({ epoch }) => epoch),
  );
  return highest < group.epoch ||
    highest === group.epoch && state.transition.dropped.get(volume) === tenureOf(group);
}

/** A node that has missed an earlier push may still have the volume in another group. */
function mayServeOtherGroup(
  state: ReadonlyState,
  { config }: ReadonlyGroup,
  volume: string,
): boolean {
  const { target, groups } = state.transition;
  const digest = digestOf(
    groups.get(config.name)!.next!.resources.find(({ id }) => id === `volume:${volume}`)!,
  );
  return target!.volumes.find(({ name }) => name === volume)!.replicas.some(({ node }) => {
    if (state.membership.peers.get(node)?.heartbeat?.configHash === target!.hash) return false;
    const layout = fileOf(state, node)?.layout;
    return layout === undefined ||
      Object.entries(layout).some(([name, all]) => name !== config.name && all.includes(digest));
  });
}

function tenureOf({ config, epoch }: ReadonlyGroup): string {
  return `${config.name} ${epoch}`;
}

/** Returns the next change of the record's list of volumes, or null if none is due. */
export function nextVolumeChange(
  state: ClusterState,
  group: Group,
  record: GroupRecord,
): Change | null {
  if (group.phase !== "running" || state.restart !== null) return null;
  const { groups, isUnderWay, trimmed, dropped } = state.transition;
  const step = groups.get(group.config.name);
  // The first case also undoes the gain for a push that was replaced before it took effect.
  const unused = Object.keys(record.volumes).filter((volume) =>
    state.groupOfVolume.get(volume) !== group
      ? !step?.gains.includes(volume)
      : trimmed.has(group.config.name) && step?.loses.includes(volume) &&
        state.replicas.get(volume)?.role === "Secondary"
  );
  if (unused.length > 0) {
    for (const volume of unused) dropped.set(volume, tenureOf(group));
    const rest = Object.entries(record.volumes).filter(([volume]) => !unused.includes(volume));
    return plainChange("drop-volume", record, { volumes: Object.fromEntries(rest) });
  }
  if (!isUnderWay || step === undefined || mustStop(state, group, step)) return null;
  const gains = unrecordedGains(state, group, step);
  return gains.length === 0 || awaitsRemoval(state)
    ? null
    : gainChange(state, group, record, gains);
}

/** Postpones the take of a group that must be taken under the pushed configuration. */
export function afterPush(
  state: ReadonlyState,
  group: ReadonlyGroup,
  decision: Decision,
): Decision {
  if (decision.action !== "take" || !awaitsConfig(state, group)) return decision;
  return wait("push-first", `${state.self.node} must first apply the pushed configuration`);
}

function awaitsConfig(state: ReadonlyState, group: ReadonlyGroup): boolean {
  const step = state.transition.groups.get(group.config.name);
  if (step === undefined || group.phase !== "idle" || group.leftoverEpoch !== null) return false;
  // A second member proves that the last owner has served the gained volume.
  return state.transition.isUnderWay && (step.stops || !awaitsRemoval(state)) ||
    step.gains.some((name) => (knownGroup(state, group)?.volumes[name]?.upToDate.length ?? 0) > 1);
}
