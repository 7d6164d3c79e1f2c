/** Keeps a node from judging the newest heartbeats of its peers by an older record. */
import type { Decision } from "../../../protocol/decision.ts";
import type { GroupRecord, Heartbeat } from "../../../protocol/messages.ts";
import { wait } from "../../ownership/decision.ts";
import { ownEra } from "../../register/era.ts";
import { type ClusterState, knownGroup } from "../../state/cluster_state.ts";
import type { Group } from "../../state/group_state.ts";
import { isAlive } from "../../state/peer_state.ts";

/** Deadtimes after which the mismatch is taken to be real, as after a restore of a disk or a voter. */
const PATIENCE = 2;

/** Withholds the finding that no node can run a group while a peer seems to know a newer record. */
export function unlessOutdated(state: ClusterState, group: Group, decision: Decision): Decision {
  const { placement } = group;
  const record = knownGroup(state, group);
  const ahead = decision.why.rule === "no-candidate" &&
    state.membership.peers.values().find((peer) =>
      isAlive(peer) && peer.heartbeat !== null && (peer.heartbeat.era ?? 0) === ownEra(state) &&
      seemsAhead(peer.heartbeat, group, record)
    );
  placement.outdatedSince = ahead ? placement.outdatedSince ?? state.now : null;
  if (!ahead || state.now - placement.outdatedSince! >= PATIENCE * state.timing.deadtime) {
    return decision;
  }
  const text = `${ahead.node} may know a newer state of the group, which has not been read yet`;
  return wait("unread", text, { ahead: ahead.node });
}

/**
 * A node that has just taken the group may still be storing its vote. It then repeats its last heartbeat
 * with the present replicas (see `effect_queue.ts`), so only their generations reveal the take.
 */
function seemsAhead(
  { known, replicas }: Heartbeat,
  { register }: Group,
  record: GroupRecord | null,
): boolean {
  return (known[register]?.version ?? 0) > (record?.version ?? 0) ||
    Object.entries(record?.volumes ?? {}).some(([name, { upToDate, generation }]) =>
      upToDate.includes(replicas[name]?.replicaId ?? "") &&
      replicas[name]!.generation !== generation
    );
}
